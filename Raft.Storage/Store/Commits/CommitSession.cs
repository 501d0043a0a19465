namespace Raft.Storage.Store;

/// <summary>One entry of a transaction, from when it is first sent until its verdict is known.</summary>
internal sealed class Commit(byte[] entry, long sequence, long work)
{
    public byte[] Entry => entry;

    /// <inheritdoc cref="TransactionCall.Work"/>
    public long Work => work;

    public long Sequence => sequence;

    /// <summary>Completes with a <see cref="CommitVerdict"/>.</summary>
    public Task<int> Verdict { get; set; } = null!;

    public bool IsAnswered { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether the answer was that it has taken effect. Set before <see cref="IsAnswered"/>.</summary>
    public bool IsCommitted { get; set; }
}

/// <summary>
/// Sends this node's commits. One whose outcome is unknown is sent again with the same bytes, and the
/// <see cref="SessionTable"/> gives it its first verdict. Thread-safe.
/// </summary>
internal sealed class CommitSession(RaftNode<long> node, StoreEngine engine)
{
    private static readonly TimeSpan ResendPause = TimeSpan.FromMilliseconds(10);

    private readonly Lock _lock = new();
    private readonly Queue<Commit> _awaited = new(); // from the oldest one without an answer
    private long _sequence;

    public long Id { get; } = BitConverter.ToInt64(Platform.RandomBytes(sizeof(long)));

    public CommitWindow Window { get; } = new(node.Options);

    /// <summary>Writes the header of a call's entry, and proposes it. The call must have entered the window.</summary>
    public Commit Send(TransactionCall call)
    {
        Commit commit;
        lock (_lock)
        {
            commit = new Commit(call.Entry, ++_sequence, call.Work);
            _awaited.Enqueue(commit);
            long position = engine.Store.Sessions.Position;
            new CommitHeader(Id, commit.Sequence, _awaited.Peek().Sequence, position).Write(call.Entry);
        }

        commit.Verdict = AwaitVerdictAsync(commit, call);
        return commit;
    }

    /// <exception cref="RaftUnavailableException">The commit has had no effect, and never will.</exception>
    /// <exception cref="RaftOutcomeUnknownException">It may take effect.</exception>
    private async Task<int> AwaitVerdictAsync(Commit commit, TransactionCall call)
    {
        TimeSpan sentAt = call.Elapsed;
        bool wasRefused = false;
        try
        {
            int verdict;
            try
            {
                verdict = (int)await ProposeAsync(commit, call).ConfigureAwait(false);
            }
            catch (Exception exception) when (exception is RaftOutcomeUnknownException or OperationCanceledException)
            {
                verdict = await ResendAsync(commit, call).ConfigureAwait(false);
            }

            commit.IsCommitted = verdict == CommitVerdict.Valid;
            return verdict;
        }
        catch (RaftUnavailableException)
        {
            wasRefused = true;
            throw;
        }
        finally
        {
            OnAnswered(commit);
            Window.Exit(commit.Work, wasRefused ? null : call.Elapsed - sentAt);
        }
    }

    /// <summary>Finds out the verdict of a commit that may have been applied.</summary>
    private async Task<int> ResendAsync(Commit commit, TransactionCall call)
    {
        while (!call.IsOverdue && !call.Cancellation.IsCancellationRequested && !node.Completion.IsCompleted)
        {
            Task<long> answer = ProposeAsync(commit, call);
            await ((Task)answer).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (answer.IsCompletedSuccessfully && answer.Result == CommitVerdict.Forgotten)
                break;

            if (answer.IsCompletedSuccessfully)
                return (int)answer.Result;

            await Platform.Delay(ResendPause).ConfigureAwait(false);
        }

        throw call.Cancellation.IsCancellationRequested
            ? new RaftOutcomeUnknownException(
                "The call was cancelled during its commit: the transaction may take effect, now or later, or not.",
                new OperationCanceledException(call.Cancellation))
            : node.Failures.OutcomeUnknown("The commit");
    }

    private Task<long> ProposeAsync(Commit commit, TransactionCall call) =>
        node.Requests.ProposeAsync<long>(commit.Entry, token: null, call.Cancellation);

    private void OnAnswered(Commit commit)
    {
        lock (_lock)
        {
            commit.IsAnswered = true;
            while (_awaited.TryPeek(out Commit? oldest) && oldest.IsAnswered)
                _awaited.Dequeue();
        }
    }
}
