using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Refuses a build that replays the log to another state than the node had at its last clean stop. All nodes would
/// otherwise agree on a history that was never acknowledged. On a new runtime, it also refuses to replay commands that
/// it cannot check.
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
/// <param name="machine">The program's state machine.</param>
/// <param name="judge">Null if the state is in a database.</param>
/// <param name="options">The node's settings.</param>
/// <param name="logger">Reports what could not be checked.</param>
internal sealed class DeployCheck<TResult>(
    IStateMachine<TResult> machine, IReplayJudge? judge, RaftNodeOptions options, ILogger logger)
{
    private const long RetryMilliseconds = 10_000;

    // The last entry of the saved state, if that fits the log; otherwise 0.
    private long _savedIndex;
    private RuntimeChange<TResult>? _change;

    // When to record the runtime again after the disk has refused that; null if it is recorded.
    private long? _recordsRuntimeAt;

    private long Build => ProgramBuild.Of(machine, options.Runtime);

    /// <summary>Null if the state machine has no rules, or if they are the library's.</summary>
    public static DeployCheck<TResult>? For(IStateMachine<TResult> machine, RaftNodeOptions options, ILogger logger) =>
        machine switch
        {
            _ when !options.ChecksDeploys => null,
            NoState or WitnessStateMachine<TResult> or INodeBound<TResult> { ReplayJudge: null } => null,
            IDurableStateMachine<TResult> => new(machine, judge: null, options, logger),
            INodeBound<TResult> typed => new(machine, typed.ReplayJudge, options, logger),
            _ => new(machine, new DigestReplayJudge<TResult>(machine), options, logger),
        };

    /// <summary>Returns the state to verify, if another build has saved one to which the log leads.</summary>
    /// <param name="tail">The entries after the snapshot.</param>
    /// <param name="checkpoint">The last entry in the state machine's database; null without one.</param>
    /// <param name="refusals">The outcomes of the entries in earlier runs; null with a database.</param>
    /// <exception cref="StorageException">A new runtime would replay commands that nothing can check.</exception>
    public StoppedState? Begin(ReplayTail tail, EntryId? checkpoint, RefusalRecord? refusals)
    {
        ReplicaFiles files = tail.Files;
        _savedIndex = 0;
        _change = null;
        if (files.Directory.Disk.Exists(files.Directory.PathOf(StateDigests.MarkerFileName)))
            return null; // the leader's state replaces this one

        StoppedState? stopped = FindSavedState(tail);
        long start = Math.Max(tail.SnapshotIndex, checkpoint?.Index ?? 0);
        int runtime = RuntimeRecord.ReadRuntime(files);
        if (runtime != options.Runtime && tail.HasCommands(after: start, tail.End.Index))
            _change = new RuntimeChange<TResult>(runtime, machine, tail, options);

        if (_change is { IsAccepted: true })
        {
            ForgetEarlierRuns(tail, refusals);
            return null;
        }

        long checkedIndex = stopped?.Last.Index ?? start;
        if (_change is not null && tail.HasCommands(checkedIndex, tail.End.Index)
            && !WasInFlight(tail, stopped, checkpoint))
        {
            throw _change.RefuseUnchecked(judge, hasStoppedInVain: refusals?.KnownThrough > checkedIndex);
        }

        _savedIndex = stopped?.Last.Index ?? 0;
        if (stopped is null || stopped.Build == Build)
            return null;

        // Without a command, the state is the snapshot's in every build.
        return tail.SnapshotIndex == 0 || tail.HasCommands(after: start, _savedIndex) ? stopped : null;
    }

    /// <summary>Replays the log up to the saved state, and compares the two.</summary>
    /// <exception cref="StorageException">The states differ.</exception>
    /// <exception cref="RaftEntryFailedException">This build cannot apply an entry.</exception>
    public void Verify(
        StoppedState stopped, ReplayTail tail, Action<IEnumerable<LogEntry>> replay, RefusalRecord refusals)
    {
        try
        {
            replay(tail.Read(tail.SnapshotIndex, stopped.Last.Index));
        }
        catch (RaftEntryFailedException failure) when (_change is not null && refusals.HasFoundOtherOutcome)
        {
            throw _change.RefuseChecked($"Entry {failure.Index} has changed. {failure.InnerException!.Message}");
        }

        ReplayVerdict verdict = TryCompare(stopped);
        if (verdict == ReplayVerdict.Differs)
            throw RefuseOtherState(stopped, tail.Files);

        if (judge is DigestReplayJudge<TResult> { HasLostState: true })
        {
            throw new FilesRefusedException(
                "The state machine does not restore what it has saved, so its replay cannot be checked. Correct Save "
                + $"and Restore, or delete '{StoppedState.PathIn(tail.Files)}'. Nothing was changed.");
        }

        if (verdict == ReplayVerdict.Equal)
            return;
        if (_change is not null)
            throw _change.RefuseChecked("The replay of the log cannot be compared with the state at the last stop.");

        logger.LogWarning(
            "This build may replay the log to another state than the node had when it stopped at entry {Index}. The "
            + "two could not be compared in full", stopped.Last.Index);
    }

    /// <summary>Called once the start is allowed, and before Raft delivers an entry.</summary>
    public void Complete(ReplayTail tail)
    {
        // A member that joins must get the snapshot, or it would replay its commands on the new runtime.
        ReplicaFiles files = tail.Files;
        if (RuntimeRecord.ReadRuntime(files) != options.Runtime)
            tail.DiscardEarlierEntries();

        RecordRuntime(files, retryAfter: 0);
        if (_savedIndex == 0)
            DeleteLastState(files);
    }

    /// <summary>
    /// Records the runtime if the disk has refused that so far. Frees the disk space of the saved state once a snapshot
    /// has replaced its entries.
    /// </summary>
    public void OnApplied(RaftReplica replica)
    {
        if (_recordsRuntimeAt <= Platform.TickCount)
            RecordRuntime(replica.Files!, RetryMilliseconds);

        if (_savedIndex == 0 || replica.Snapshots.Latest.Last.Index < _savedIndex)
            return;

        _savedIndex = 0;
        DeleteLastState(replica.Files!);
    }

    /// <summary>Called when the node has stopped without a fault, and its state is that after the entry.</summary>
    public void Save(ReplicaFiles files, EntryId last, SnapshotId snapshot)
    {
        // A node that stops during its replay keeps the file, which covers more.
        if (judge is null || last.Index <= snapshot.Last.Index || last.Index < _savedIndex)
            return;

        TryWrite("The state was not saved in full for the check of the next build", () =>
        {
            if (!judge.CanSummarize)
                return;

            // The summary is written first, so it is kept if the process is killed while it saves a large state.
            StoppedState stopped =
                new(last, Build, [.. options.SkippedEntries], judge.Summarize()) { LogEnd = files.Log!.Last };
            stopped.Write(files);
            stopped.Write(files, LastStateFile.Write(files, judge.Save));
        });
    }

    private static bool WasInFlight(ReplayTail tail, StoppedState? stopped, EntryId? checkpoint) =>
        stopped is not null ? tail.WasInFlightAt(stopped) : checkpoint is { } last && tail.WasInFlightAt(last);

    private StoppedState? FindSavedState(ReplayTail tail)
    {
        if (judge is null || TryRead(tail.Files) is not { } stopped)
            return null;

        // A skip changes the state on purpose.
        bool hasNewSkip = options.SkippedEntries.Except(stopped.Skipped).Any(index => index <= stopped.Last.Index);
        return tail.Reaches(stopped.Last) && !hasNewSkip ? stopped : null;
    }

    // What the earlier runs have recorded would refuse this start, or a later one.
    private void ForgetEarlierRuns(ReplayTail tail, RefusalRecord? refusals)
    {
        logger.LogWarning(
            "The log is replayed without a check although the runtime has changed {Change}, because {Variable} is set",
            _change, RaftNodeOptions.AcceptedRuntimeVariable);
        tail.Files.Directory.Delete(ReplicaFiles.StoppedName);
        refusals?.ForgetAfter(tail.SnapshotIndex);
    }

    private FilesRefusedException RefuseOtherState(StoppedState stopped, ReplicaFiles files)
    {
        string finding = "This build replays the log to another state than the node had when it stopped at entry "
            + $"{stopped.Last.Index}, so it would change acknowledged results.";
        if (judge!.DifferingMember is { } member)
            finding += $" The states differ in {member}. If that is a cache which reads fill, mark it [JsonIgnore].";

        if (_change is not null)
            return _change.RefuseChecked($"{finding} If Apply has changed too, keep the old rules for old commands.");

        return new FilesRefusedException(
            $"{finding} Nothing was changed, and the previous build still starts. Keep the old rules for old commands: "
            + $"raise {nameof(options.ApplicationVersion)}, and branch on ActiveVersion. Apply must also use only the "
            + "state and the entry, and nothing else may change the state. To change the history on purpose, stop "
            + $"all nodes and delete '{StoppedState.PathIn(files)}' on each.");
    }

    private void DeleteLastState(ReplicaFiles files) =>
        TryWrite("The state of the last stop was not deleted", () => LastStateFile.Delete(files));

    /// <summary>Without the record, a start after a crash would take the runtime for a new one, and refuse.</summary>
    private void RecordRuntime(ReplicaFiles files, long retryAfter)
    {
        bool isRecorded =
            TryWrite("The version of .NET was not recorded", () => RuntimeRecord.WriteRuntime(files, options.Runtime));
        _recordsRuntimeAt = isRecorded ? null : Platform.TickCount + retryAfter;
    }

    // The files are only safeguards, so a failure must disturb neither the node nor its shutdown.
    private bool TryWrite(string failure, Action write)
    {
        try
        {
            write();
            return true;
        }
        catch (Exception exception)
        {
            logger.LogWarning("{Failure}: {Reason}", failure, exception.Message);
            return false;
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

    private ReplayVerdict TryCompare(StoppedState stopped)
    {
        try
        {
            return judge!.Compare(stopped);
        }
        catch (Exception exception)
        {
            WarnUnchecked(exception);
            return ReplayVerdict.Undecided;
        }
    }

    private void WarnUnchecked(Exception cause) => logger.LogWarning(
        "The replay of the log cannot be compared with the state at the last stop: {Reason}", cause.Message);
}
