using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The application on one node. It proposes and reads as <see cref="RaftNode{TResult}"/> would, and records the
/// results.
/// </summary>
internal sealed class SimulatedCallers(NodeWorld world, SimulatedProcess node)
{
    private readonly List<Call> _calls = [];
    private Request<long>? _lastTick;
    private long _numbers;
    private long _lastPosition;

    /// <summary>The number of pending calls.</summary>
    public int Waiting => _calls.Count;

    /// <summary>Gets whether a successful call was a read, and the milliseconds until it was collected.</summary>
    public Action<bool, long>? Succeeded { get; set; }

    /// <summary>Proposes a value that no other call has.</summary>
    public void Write() => Write(world.Settings.HasOnlyShortWrites ? 8
        : world.Chance(30) ? world.Random.Next(2000, 4900) : world.Random.Next(8, 200));

    /// <summary>Proposes a unique value in an entry short enough to be batched.</summary>
    public void WriteShort() => Write(8);

    private void Write(int length)
    {
        long value = (node.Id * 1_000_000_000L) + (node.Incarnation * 1_000_000L) + ++_numbers;
        world.Trace?.WriteLine($"{world.Now,6} n{node.Id} is asked for {value}, {length} bytes");
        Request<long> request = new() { HasToken = world.Settings.HasTokens };
        ProposeResult result = ProposeResult.NotLeader;
        node.Do(member =>
        {
            byte[] entry = node.Machine.EntryFor(value, length, member);
            if (request.HasToken)
                entry = TokenEntry.Wrap(new Guid(ListMachine.Entry(value, 16)), entry);

            result = Propose(member, entry, request);
        });
        if (result == ProposeResult.Accepted)
            _calls.Add(new Call(request, value, world.Now, world.Ledger.Acknowledged));
        else
            world.Ledger.Refuse(value);
    }

    /// <summary>Proposes the due timers of a typed state machine, as its leader does.</summary>
    public void FireTimers()
    {
        if (node is not { Leads: true, Machine: TypedListMachine typed } || _lastTick?.Verdict == Verdict.Pending)
            return;

        node.Do(member =>
        {
            foreach (ReadOnlyMemory<byte> tick in typed.DueTicks(member))
            {
                Request<long> request = new();
                if (Propose(member, tick.ToArray(), request) == ProposeResult.Accepted)
                    _lastTick = request;
            }
        });
    }

    /// <summary>Reads how many values there are.</summary>
    public void Read()
    {
        IListMachine machine = node.Machine;
        ReadRequest<long> request = new(() => machine.Values.Count);
        Queue<Request> batch = new([request]);
        node.Do(member => member.Step(server => member.Read(server, batch)));
        if (batch.Count == 0)
            _calls.Add(new Call(request, 0, world.Now, world.Ledger.Acknowledged));
    }

    /// <summary>Collects the results of completed calls.</summary>
    public void CollectResults()
    {
        foreach (Call call in _calls.ToArray())
        {
            if (call.Request.Verdict == Verdict.Pending)
            {
                if (world.Now - call.Began > world.Settings.Timeout)
                    GiveUp(call);

                continue;
            }

            _calls.Remove(call);
            Request<long> answer = call.Request;
            world.Trace?.WriteLine($"{world.Now,6} n{node.Id} answers {call.Value}: {answer.Verdict} {answer.Value}");
            if (answer.Verdict == Verdict.Done)
                Succeeded?.Invoke(call.Value == 0, world.Now - call.Began);

            if (call.Value == 0)
                JudgeRead(call, answer);
            else
                JudgeWrite(call, answer);
        }
    }

    /// <summary>The process has died, so the outcomes of its pending calls stay unknown.</summary>
    public void Died()
    {
        CollectResults();
        _calls.Clear();
        (_lastPosition, _lastTick) = (0, null);
    }

    private static ProposeResult Propose(NodeMember member, byte[] entry, Request request)
    {
        ProposeResult result = ProposeResult.NotLeader;
        member.Step(server =>
        {
            result = member.Propose(server, entry, request);
            server.Replicate();
        });
        return result;
    }

    private void JudgeRead(Call call, Request<long> answer)
    {
        if (answer.Verdict == Verdict.Done)
        {
            Rule.Holds(answer.Value >= call.Required,
                $"n{node.Id} reads {answer.Value} values where {call.Required} were acknowledged before");
        }
    }

    private void JudgeWrite(Call call, Request<long> answer)
    {
        switch (answer.Verdict)
        {
            case Verdict.Done:
                Rule.Holds(answer.Value > call.Required,
                    $"{call.Value} is at place {answer.Value}, but {call.Required} was acknowledged before it was asked for");
                Rule.Holds(answer.Value > _lastPosition,
                    $"{call.Value} overtook an earlier proposal of n{node.Id}");
                _lastPosition = Math.Max(_lastPosition, answer.Value);
                world.Ledger.Acknowledge(call.Value, answer.Value);
                break;
            case Verdict.Refused:
                Rule.Holds(!node.IsUp || world.Now - call.Began >= world.Settings.Timeout,
                    $"{call.Value} lost its place in the queue of n{node.Id} before its deadline");
                if (!answer.MayBeApplied)
                    world.Ledger.Refuse(call.Value);

                break;
            default:
                Rule.Holds(answer.Verdict == Verdict.Unknown, $"the state machine threw at {call.Value}");
                Rule.Holds(!node.IsUp || node.HasLoadedSnapshot
                    || world.Now - call.Began >= world.Settings.Timeout,
                    $"n{node.Id} lives, and cannot say what became of {call.Value}");
                break;
        }
    }

    private void GiveUp(Call call)
    {
        _calls.Remove(call);
        if (call.Request.TryWithdraw() && call.Value != 0)
            world.Ledger.Refuse(call.Value);
    }

    /// <param name="Request">The request.</param>
    /// <param name="Value">What was proposed; 0: a read.</param>
    /// <param name="Began">When the call started.</param>
    /// <param name="Required">The highest position acknowledged on any node by then.</param>
    private sealed record Call(Request<long> Request, long Value, long Began, long Required);
}
