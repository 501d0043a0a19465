using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Typed;

namespace Raft.Storage.Node;

/// <summary>
/// Refuses a build that replays the log to another state than the node had at its last clean stop. All nodes would
/// otherwise agree on a history that was never acknowledged.
/// </summary>
/// <remarks>
/// <para>
/// The node had applied the entries up to the saved state, so they are committed. A new build can therefore replay them
/// before Raft starts, and is refused before it has voted, served a call or offered its version. The build that saved
/// the state is not checked, so that it can always start again.
/// </para>
/// <para>
/// A snapshot at each stop would not do. During a rolling deploy, each node would keep the old rules up to another
/// entry.
/// </para>
/// </remarks>
internal sealed class DeployCheck<TResult>(
    IStateMachine<TResult> machine, IReplayJudge judge, RaftNodeOptions options, ILogger logger)
{
    // A larger state would delay every stop.
    private const int MaxStateBytes = 16 * 1024 * 1024;

    private const int EntriesPerSlice = 1024;
    private const int BytesPerSlice = 1024 * 1024;

    // The last entry of the state in the file, if that fits the log.
    private long _savedIndex;

    /// <summary>Null if the state machine replays nothing, or if its rules are the library's.</summary>
    public static DeployCheck<TResult>? For(IStateMachine<TResult> machine, RaftNodeOptions options, ILogger logger)
    {
        IReplayJudge? judge = machine switch
        {
            IDurableStateMachine<TResult> => null,
            INodeBound<TResult> typed => typed.ReplayJudge,
            _ => new DigestReplayJudge<TResult>(machine),
        };
        return judge is not null && options.ChecksDeploys ? new(machine, judge, options, logger) : null;
    }

    /// <summary>The saved state, if another build has saved it, and the log leads to it from the snapshot.</summary>
    public StoppedState? FindStateOfOtherBuild(ReplicaFiles files, long snapshotIndex)
    {
        bool awaitsRepair = files.Directory.Disk.Exists(files.Directory.PathOf(StateDigests.MarkerFileName));
        if (awaitsRepair || TryRead(files) is not { } stopped)
            return null;

        // A recovery may have replaced the entry, and a skip changes the state on purpose.
        RaftLog log = files.Log!;
        long last = stopped.Last.Index;
        bool isReplayed = log.Base.Index <= snapshotIndex && snapshotIndex < last && last <= log.Last.Index
            && log.TermAt(last) == stopped.Last.Term;
        bool hasNewSkip = options.SkippedEntries.Except(stopped.Skipped).Any(index => index <= last);
        if (!isReplayed || hasNewSkip)
            return null;

        _savedIndex = last;
        return stopped.Build == ProgramBuild.Of(machine) ? null : stopped;
    }

    /// <summary>The entries as the apply loop gets them, in memory of their own.</summary>
    public static IEnumerable<LogEntry> ReadEntries(RaftLog log, long first, long last)
    {
        for (long next = first; next <= last;)
        {
            ReadOnlyMemory<LogEntry> slice =
                log.Slice(next, (int)Math.Min(EntriesPerSlice, last - next + 1), BytesPerSlice);
            Invariant.Check(!slice.IsEmpty, "the log holds the entries up to the saved state");
            next += slice.Length;
            for (int i = 0; i < slice.Length; i++)
            {
                LogEntry entry = slice.Span[i];
                yield return entry with { Payload = ProposalEntries.Header.Unwrap(entry.Payload.Span).ToArray() };
            }
        }
    }

    /// <summary>Called once the state machine has applied the entries up to the saved state.</summary>
    /// <exception cref="StorageException">The states differ.</exception>
    public void Verify(StoppedState stopped, ReplicaFiles files)
    {
        string path = StoppedState.PathIn(files);
        ReplayVerdict? verdict = TryCompare(stopped);
        if (verdict == ReplayVerdict.Differs)
        {
            throw new FilesRefusedException(
                "This build replays the log to another state than the node had when it stopped at entry "
                + $"{stopped.Last.Index}, so it would change acknowledged results. Nothing was changed, and the "
                + "previous build still starts. Keep the old rules for old commands: raise "
                + $"{nameof(options.ApplicationVersion)}, and branch on ActiveVersion. Apply must also use only the "
                + "state and the entry, and nothing else may change the state. To change the history on purpose, stop "
                + $"all nodes and delete '{path}' on each.");
        }

        if (judge is DigestReplayJudge<TResult> { HasLostState: true })
        {
            throw new FilesRefusedException(
                "The state machine does not restore what it has saved, so its replay cannot be checked. Correct Save "
                + $"and Restore, or delete '{path}'. Nothing was changed.");
        }

        if (verdict == ReplayVerdict.Undecided)
        {
            logger.LogWarning(
                "This build may replay the log to another state than the node had when it stopped at entry {Index}. "
                + "Private and added members, and those of a schema, count only if CaptureDigest covers them",
                stopped.Last.Index);
        }
    }

    /// <summary>Called when the node has stopped without a fault, and its state is that after the entry.</summary>
    public void Save(ReplicaFiles files, EntryId last, SnapshotId snapshot)
    {
        // A node that stops during its replay keeps the file, which covers more.
        if (last.Index <= snapshot.Last.Index || last.Index < _savedIndex || snapshot.Size > MaxStateBytes)
            return;

        using ChunkStream state = new(MaxStateBytes);
        try
        {
            if (!judge.TrySave(state))
                return;

            byte[] bytes = new byte[state.Length];
            state.Position = 0;
            state.ReadExactly(bytes);
            new StoppedState(last, ProgramBuild.Of(machine), [.. options.SkippedEntries], bytes).Write(files);
        }
        catch (Exception exception)
        {
            // The file is only a safeguard, so a failure must not disturb the shutdown.
            logger.Log(
                state.HasOverflowed ? LogLevel.Information : LogLevel.Warning,
                "The state was not saved for the check of the next build: {Reason}", exception.Message);
        }
    }

    private StoppedState? TryRead(ReplicaFiles files)
    {
        try
        {
            return StoppedState.Read(files);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            WarnUnchecked(exception);
            return null;
        }
    }

    private ReplayVerdict? TryCompare(StoppedState stopped)
    {
        try
        {
            using MemoryStream saved = new(stopped.State.Array!, stopped.State.Offset, stopped.State.Count, false);
            return judge.Compare(saved);
        }
        catch (Exception exception)
        {
            WarnUnchecked(exception);
            return null;
        }
    }

    private void WarnUnchecked(Exception cause) => logger.LogWarning(
        "The replay of the log cannot be compared with the state at the last stop: {Reason}", cause.Message);
}
