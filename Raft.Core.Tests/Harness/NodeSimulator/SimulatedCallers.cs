using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The application on one node. It proposes, retries with tokens, cancels, reads and takes backups, and checks each
/// outcome.
/// </summary>
internal sealed class SimulatedCallers(NodeWorld world, CheckedNode node)
{
    private readonly List<Call> _calls = [];
    private long _numbers;

    /// <summary>The number of pending calls.</summary>
    public int Waiting => _calls.Count;

    /// <summary>Gets whether a successful call was a read, and how long it took.</summary>
    public Action<bool, TimeSpan>? Succeeded { get; set; }

    /// <summary>Proposes a value that no other call has. The state machine may refuse it.</summary>
    public void Write()
    {
        int length = world.Settings.HasOnlyShortWrites ? 8
            : world.Settings.HasLargeWrites && world.Chance(5) ? world.Random.Next(5000, NodeWorldSettings.LargeWrite)
            : world.Chance(30) ? world.Random.Next(2000, 4900) : world.Random.Next(8, 200);
        long value = NextValue();
        List<Guid> used = world.Ledger.Tokens;

        // Most retries meet a call that is still in flight, on any node.
        Guid? token = !world.Settings.HasTokens || world.Chance(200) ? null
            : used.Count == 0 || world.Chance(850) ? EntryLedger.NewToken(value)
            : used[^world.Random.Next(1, 1 + Math.Min(used.Count, world.Chance(500) ? 10 : int.MaxValue))];
        CancellationToken cancellation = world.Chance(30) ? CancelSoon() : default;
        if (token is { } given && value % 2 == 0 && world.Ledger.FindApplied(given) is { } first)
            Repeat(first.Value, first.Length, given, cancellation);
        else
            Write(value, length, token, cancellation);
    }

    /// <summary>Proposes a unique value that is never refused, in an entry short enough to be batched.</summary>
    public void WriteShort()
    {
        long value = NextValue();
        Write(ListMachine.MayRefuse(value) ? NextValue() : value, 8, token: null, default);
    }

    /// <summary>Reads how many values there are.</summary>
    public void Read() => Read(() => node.Node.ReadAsync(() => (long)node.Machine.Values.Count));

    /// <summary>A backup is a linearizable read.</summary>
    public void BackUp() => Read(async () =>
    {
        using MemoryStream backup = new();
        await node.Node.BackupAsync(backup);
        return StateCopies.Check(world, $"the backup of n{node.Id}", backup);
    });

    /// <summary>Collects the results of completed calls.</summary>
    public void CollectResults()
    {
        foreach (Call call in _calls.FindAll(call => call.Result.IsCompleted))
        {
            _calls.Remove(call);
            Exception? failure = call.Result.Exception?.InnerException;
            object? outcome = call.Result.IsCompletedSuccessfully ? call.Result.Result : failure?.Message;
            world.Trace($"n{node.Id} answers {call.Value}: {call.Result.Status} {outcome}");
            if (call.Result.IsCompletedSuccessfully)
                CheckResult(call, call.Result.Result);
            else
                CheckFailure(call, failure);
        }
    }

    /// <summary>The process has died, so the outcomes of its pending calls stay unknown.</summary>
    public void Died()
    {
        CollectResults();
        _calls.Clear();
    }

    private long NextValue() => (node.Id * 1_000_000_000L) + (node.Incarnation * 1_000_000L) + ++_numbers;

    private CancellationToken CancelSoon()
    {
        CancellationTokenSource source = new();
        world.After(1 + world.Random.Next(world.Chance(500) ? 5 : 500), () => node.Post(source.Cancel));
        return source.Token;
    }

    private void Write(long value, int length, Guid? token, CancellationToken cancellation) => node.Run(() =>
    {
        world.Trace($"n{node.Id} is asked for {value}, {length} bytes, token {token}");
        if (token is { } given)
            world.Ledger.Propose(value, length, given);

        Task<long> result = node.Machine.AppendAsync(node.Node, value, length, token, cancellation);
        _calls.Add(new Call(result, value, world.Now, world.Ledger.Acknowledged, token is not null, cancellation));
    });

    // Proposes the very command that has taken effect with the token. It must get the first result, whenever that was.
    private void Repeat(long value, int length, Guid token, CancellationToken cancellation) => node.Run(() =>
    {
        world.Trace($"n{node.Id} is asked again for {value}");
        Task<long> result = node.Machine.AppendAsync(node.Node, value, length, token, cancellation);
        _calls.Add(new Call(result, value, world.Now, Required: 0, HasToken: true, cancellation) { IsRepeated = true });
    });

    private void Read(Func<Task<long>> read) =>
        node.Run(() => _calls.Add(new Call(read(), 0, world.Now, world.Ledger.Acknowledged)));

    private void CheckResult(Call call, long result)
    {
        Succeeded?.Invoke(call.Value == 0, world.Now - call.Began);
        if (call.Value == 0)
            world.Ledger.Read(node.Id, result, call.Required);
        else
            world.Ledger.Acknowledge(call.Value, result, call.Required);
    }

    private void CheckFailure(Call call, Exception? failure)
    {
        bool hasEnded = node.HasEnded || world.Now - call.Began >= world.Settings.Timeout;
        switch (failure)
        {
            case null:
                Rule.Holds(call.Cancellation.IsCancellationRequested, $"{call.Value} is cancelled by another call");
                break;
            case RaftUnavailableException:
                Rule.Holds(hasEnded, $"n{node.Id} gives up {call.Value} before its deadline: {failure.Message}");
                if (!call.IsRepeated)
                    world.Ledger.Refuse(call.Value);

                break;
            case ArgumentException { ParamName: "token" }:
                world.Ledger.RefuseForOther(call.Value, failure.Message.Contains("has taken effect"));
                break;
            case RaftOutcomeUnknownException:
                bool isStored = call.HasToken && world.Ledger.Contains(call.Value);
                Rule.Holds(hasEnded || Exemptions.OutcomeInSnapshot(node.HasLoadedSnapshot, isStored),
                    $"n{node.Id} lives, and cannot say what became of {call.Value}");
                break;
            default:
                bool namesValue = long.TryParse(failure.Message, out long refusedValue);
                Rule.Holds(
                    failure is ArgumentException && namesValue, $"{call.Value} fails at n{node.Id} with {failure}");
                world.Ledger.RefuseFor(call.Value, refusedValue);
                break;
        }
    }

    /// <param name="Result">The place of a value, or the number of values that were read.</param>
    /// <param name="Value">What was proposed; 0: a read.</param>
    /// <param name="Began">When the call started.</param>
    /// <param name="Required">The highest place acknowledged on any node by then.</param>
    /// <param name="HasToken">Whether the proposal has an idempotency token.</param>
    /// <param name="Cancellation">That of the call.</param>
    private sealed record Call(Task<long> Result, long Value, TimeSpan Began, long Required, bool HasToken = false,
        CancellationToken Cancellation = default)
    {
        /// <summary>Whether an earlier call with the same value has taken effect.</summary>
        public bool IsRepeated { get; init; }
    }
}
