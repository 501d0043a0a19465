using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage.Testing;

/// <summary>A build of the program under test.</summary>
/// <param name="Number">0 for the first build; later ones have higher numbers.</param>
/// <param name="Create">Creates the state machine of a node.</param>
/// <param name="Settings">Changes the cluster's settings for the nodes of this build.</param>
internal sealed record TestBuild<TResult>(
    int Number, Func<int, IStateMachine<TResult>> Create, Func<RaftNodeOptions, RaftNodeOptions>? Settings);

/// <summary>
/// Checks that a state machine is deterministic, after a <see cref="RaftTestCluster{TResult}"/> has stopped. The state
/// machine must provide a digest (a hash of its state). A new instance replays the recorded entries. When it reaches
/// the last entry that a node applied, its digest must equal that node's final digest. A second instance restores a
/// snapshot of the replayed state, and must then have the same digest. Neither check depends on timing or on a
/// majority.
/// </summary>
/// <remarks>
/// A deploy restarts a node with another build. The digests of two builds cannot be compared if their assemblies
/// (DigestVersion) or their types of state (DigestSalt) differ. The newest build then restores a snapshot of the other
/// build's state, as a real node would, and computes the digest itself. A difference is a failure, and throws. What
/// could not be checked is a gap, and causes a warning if there was a deploy.
/// </remarks>
internal sealed class DeterminismCheck<TResult>
{
    private readonly Lock _lock = new();

    // The applied entries by index, each with the version of the application's rules under which it was applied.
    private readonly SortedDictionary<long, (LogEntry Entry, int ActiveVersion)> _entries = [];

    // A state is added when a node stops, so a node that is restarted has several.
    private readonly List<FinalState> _states = [];

    // For each stopped node, the instance that still holds its final state.
    private readonly Dictionary<int, (FinalState State, IStateMachine<TResult> Machine)> _stopped = [];
    private readonly SortedSet<string> _gaps = new(StringComparer.Ordinal);
    private ILoggerFactory? _loggers;
    private string? _failure;
    private bool _cannotReplay;
    private bool _hasDeploy;

    /// <summary>Prepares for a node that is about to start.</summary>
    /// <returns>The observer of its entries; null if the node is not checked.</returns>
    public Action<LogEntry>? Observe(IStateMachine<TResult> machine, RaftNodeOptions options)
    {
        _loggers = options.LoggerFactory;
        if (options.Role == MemberRole.Witness)
            return null;

        string? obstacle = FindObstacle(machine, options);
        if (obstacle is null)
            return entry => Record(entry, options.ApplicationVersion > 0 ? machine.ActiveVersion : 0);

        GiveUp(obstacle);
        return null;
    }

    /// <summary>Records the state of a node that has stopped.</summary>
    public void OnStopped(
        int number, RaftNode<TResult> node, IStateMachine<TResult> machine, TestBuild<TResult> build,
        RaftNodeOptions options)
    {
        RaftReplica replica = node.Member.Replica;
        lock (_lock)
        {
            _stopped.Remove(number);

            // The nodes have also compared their digests while they ran.
            if (replica.Digests.DivergedAt is not null || replica.Digests.Latest?.Differing.Count > 0)
                _failure ??= $"node {number} has seen the states of the nodes differ";

            // WasAbandoned means that the node stopped while its state machine was still running.
            if (node.Completion.IsFaulted || node.WasAbandoned)
            {
                GiveUp($"node {number} has failed");
                return;
            }

            _failure ??= FindLoss(machine);
            if (!_cannotReplay && node.HasState && DigestOf(machine) is { } digest)
            {
                FinalState state = new(
                    number, build, options, replica.Loop.AppliedIndex, node.ActiveVersion, machine.DigestVersion,
                    digest);
                _states.Add(state);
                _stopped[number] = (state, machine);
            }
        }
    }

    /// <summary>Called before a stopped node gets another build.</summary>
    public void OnDeploy(int number)
    {
        lock (_lock)
        {
            _hasDeploy = true;
            SaveFinalState(number);
        }
    }

    /// <summary>Takes a snapshot of a stopped node's state, so that the newest build can restore it.</summary>
    private void SaveFinalState(int number)
    {
        lock (_lock)
        {
            if (!_stopped.Remove(number, out (FinalState State, IStateMachine<TResult> Machine) last))
                return;

            try
            {
                last.State.Snapshot = Save(last.Machine);
            }
            catch (Exception exception)
            {
                last.State.SaveFailure = exception.Message;
            }
        }
    }

    /// <summary>Runs the check, once.</summary>
    /// <exception cref="InvalidOperationException">States differ.</exception>
    public void Verify(bool isEnabled)
    {
        if (_hasDeploy)
        {
            foreach (int number in _stopped.Keys.ToArray())
                SaveFinalState(number);
        }

        string? failure = null;
        if (isEnabled)
        {
            failure = _failure;
            if (failure is null && !_cannotReplay && _states.Count > 0)
                failure = Replay(_states);
        }

        if (_hasDeploy && failure is null)
            ReportGaps();

        // A cluster may be disposed of twice. The second call then checks and reports nothing.
        _failure = null;
        _cannotReplay = true;
        _hasDeploy = false;
        if (failure is not null)
        {
            throw new InvalidOperationException(
                $"The state machine does not replicate correctly: {failure}. Apply must use only the state and the "
                + "entry, Restore must restore all that Apply changes, and the digest must not depend on either. A "
                + "later build may change Apply only under a higher ActiveVersion.");
        }
    }

    /// <summary>Why a node cannot be checked; null if it can.</summary>
    private static string? FindObstacle(IStateMachine<TResult> machine, RaftNodeOptions options)
    {
        if (options.DigestInterval <= TimeSpan.Zero)
            return $"{nameof(options.DigestInterval)} is zero";
        if (options.SkippedEntries.Count > 0)
            return $"a node has {nameof(options.SkippedEntries)}";
        if (machine is IDurableStateMachine<TResult>)
            return "the state is in a database"; // which the replaying instance would share
        if (CaptureOwnOrPublicDigest(machine) is null)
            return $"{machine.GetType().Name} has no digest (override CaptureDigest)";
        return null;
    }

    /// <summary>
    /// The machine's own digest. A typed state machine (INodeBound), whose state the library serializes, falls back to
    /// a digest of its public members.
    /// </summary>
    private static Action<Stream>? CaptureOwnOrPublicDigest(IStateMachine<TResult> machine) =>
        machine.CaptureDigest() ?? (machine as INodeBound<TResult>)?.CaptureTestDigest();

    /// <summary>Compares a typed state with its restored copy, which finds what a digest of its JSON cannot.</summary>
    private static string? FindLoss(IStateMachine<TResult> machine) =>
        DescribeLoss((machine as INodeBound<TResult>)?.FindSnapshotLoss());

    private static string? DescribeLoss(string? loss) =>
        loss is null ? null : $"a snapshot would not restore the state: {loss.TrimEnd('.')}";

    private static UInt128? DigestOf(IStateMachine<TResult> machine) =>
        CaptureOwnOrPublicDigest(machine) is { } write ? StateMachineDigests<TResult>.Hash(write) : null;

    private static void Apply(IStateMachine<TResult> machine, in LogEntry entry)
    {
        try
        {
            machine.Apply(entry);
        }
        catch (Exception exception) when (machine.IsRefusal(exception))
        {
            // The nodes have refused the entry too.
        }
    }

    /// <summary>Sets the active version. As on a real node, the setter is not called for version 0.</summary>
    private static void SetVersion(IStateMachine<TResult> machine, int version)
    {
        if (version > 0)
            machine.ActiveVersion = version;
    }

    /// <summary>
    /// The digest for comparing a state that was restored from another build with the replay. It equals DigestOf, with
    /// two exceptions for typed states. With JSON, coversAllFields digests the state without its timers, and with its
    /// private fields if the program was compiled for 0.6.0 or later. With a custom serializer, the commands of timers
    /// are left out, because restored ones keep the earlier build's encoding.
    /// </summary>
    private static UInt128? DeployDigestOf(IStateMachine<TResult> machine, bool coversAllFields = false) =>
        (machine as INodeBound<TResult>)?.CaptureDeployDigest(coversAllFields) is { } write
            ? StateMachineDigests<TResult>.Hash(write) : DigestOf(machine);

    private static byte[] Save(IStateMachine<TResult> machine)
    {
        using MemoryStream snapshot = new();
        Action<Stream> write = machine.Capture() ?? machine.Save;
        write(snapshot);
        return snapshot.ToArray();
    }

    /// <summary>Restores a snapshot in a new instance of the build that a node has run.</summary>
    private static IStateMachine<TResult> Restore(FinalState reader, byte[] snapshot, int version)
    {
        IStateMachine<TResult> restored = reader.Build.Create(reader.Node);
        SetVersion(restored, version);
        using MemoryStream saved = new(snapshot, writable: false);
        restored.Restore(saved);
        return restored;
    }

    private void GiveUp(string reason)
    {
        lock (_lock)
        {
            _cannotReplay = true;
            _gaps.Add(reason);
        }
    }

    private void ReportGaps()
    {
        // A deploy tests little unless a node of the first build has stopped with at least one command applied.
        long firstCommand = _entries.Keys.FirstOrDefault(long.MaxValue);
        bool CoversFirstBuild(FinalState state) => state.Build.Number == 0 && state.Index >= firstCommand;
        if (_gaps.Count == 0 && !_states.Exists(CoversFirstBuild))
            _gaps.Add("the first build has applied no command, or has ended without a digest");

        if (_gaps.Count == 0)
            return;

        string warning = "RaftTestCluster could not compare the states of the builds, so a forgotten branch on "
            + $"ActiveVersion may have gone unnoticed: {string.Join("; ", _gaps)}.";

        // Few tests give their nodes a logger.
        if (_loggers?.CreateLogger("Raft.Storage.RaftTestCluster") is { } logger && logger.IsEnabled(LogLevel.Warning))
            logger.LogWarning("{Warning}", warning);
        else
            Console.Error.WriteLine(warning);
    }

    private void Record(LogEntry entry, int activeVersion)
    {
        lock (_lock)
        {
            // After a forced recovery (one node continues without the lost majority), nodes may have applied different
            // entries at one index, so there is no single log to replay.
            LogEntry copy = entry with { Payload = entry.Payload.ToArray() };
            bool isNew = _entries.TryAdd(entry.Index, (copy, activeVersion));
            if (!isNew && _entries[entry.Index].Entry.Id != entry.Id)
                GiveUp("a recovery has replaced entries");
        }
    }

    /// <summary>Lets the newest build among some states replay the log, and returns the first difference.</summary>
    private string? Replay(List<FinalState> states)
    {
        // Only the newest build can apply every entry, apart from those of "retired" versions: it has dropped the code
        // of the versions below its OldestApplicationVersion. lastRetiredIndex is 0 if there is no such entry.
        FinalState newest = states.MaxBy(state => (state.Options.ApplicationVersion, state.Build.Number))!;
        int oldest = newest.Options.OldestApplicationVersion;
        long lastRetiredIndex = _entries.LastOrDefault(entry => entry.Value.ActiveVersion < oldest).Key;
        if (lastRetiredIndex == 0)
            return ApplyAndCompare(states, newest, newest.Build.Create(newest.Node), after: 0);

        // The earlier builds check the retired entries. The newest one continues from a state saved after those.
        List<FinalState> earlier = states.FindAll(state => state.Options.OldestApplicationVersion < oldest);
        if (earlier.Count > 0 && Replay(earlier) is { } failure)
            return failure;

        FinalState? start = states.Where(state => state.Index >= lastRetiredIndex && state.Snapshot is not null)
            .MinBy(state => state.Index);
        if (start is null)
        {
            _gaps.Add($"no state was saved from which a build without the versions before {oldest} could replay");
            return null;
        }

        IStateMachine<TResult>? restored = TryRestore(newest, start);
        return restored is null ? null : ApplyAndCompare(states, newest, restored, after: start.Index);
    }

    /// <summary>
    /// Applies the entries after an index, and compares with each final state on the way. Then checks that a snapshot
    /// restores the result. Returns the first difference, or null.
    /// </summary>
    private string? ApplyAndCompare(
        List<FinalState> states, FinalState newest, IStateMachine<TResult> replayed, long after)
    {
        Queue<(LogEntry Entry, int ActiveVersion)> entries = new(_entries.Values.Where(one => one.Entry.Index > after));
        foreach (FinalState state in states.Where(state => state.Index >= after).OrderBy(state => state.Index))
        {
            while (entries.Count > 0 && entries.Peek().Entry.Index <= state.Index)
            {
                (LogEntry entry, int activeVersion) = entries.Dequeue();
                SetVersion(replayed, activeVersion);
                Apply(replayed, entry);

                // After some entries, a typed state machine tries out a snapshot. SnapshotLoss is the latest result.
                if (DescribeLoss((replayed as INodeBound<TResult>)?.SnapshotLoss) is { } loss)
                    return loss;
            }

            SetVersion(replayed, state.ActiveVersion);
            if (Differs(state, newest, replayed))
                return $"at entry {state.Index} the state of node {state.Node} differs from a replay of the log";
        }

        IStateMachine<TResult> restored = Restore(newest, Save(replayed), states.Max(state => state.ActiveVersion));
        return DigestOf(restored) == DigestOf(replayed) ? null : "a restored state differs from the one that was saved";
    }

    /// <summary>
    /// True if a node's final state differs from the replay. False if they match, and also if they could not be
    /// compared. A failure to save, restore or digest another build's state is recorded as a gap.
    /// </summary>
    private bool Differs(FinalState state, FinalState newest, IStateMachine<TResult> replayed)
    {
        bool isComparable =
            state.DigestVersion == replayed.DigestVersion && state.Options.DigestSalt == newest.Options.DigestSalt;
        if (isComparable && DigestOf(replayed) is { } digest && digest != state.Digest)
            return true;

        // Another build's state is also restored, if its digest was not comparable or left out the private fields. The
        // latter is true of the fallback for a machine without a digest of its own.
        bool omitsPrivateFields = replayed.CaptureDigest() is null;
        bool needsRestore = state.Build != newest.Build && (!isComparable || omitsPrivateFields);
        if (!needsRestore || TryRestore(newest, state) is not { } restored)
            return false;

        if (DeployDigestOf(restored) is not { } ofRestored || DeployDigestOf(replayed) is not { } ofReplayed)
        {
            _gaps.Add("the newest build gives no digest of its state");
            return false;
        }

        if (omitsPrivateFields)
            AddGapIfPrivateFieldsDiffer(restored, replayed);

        return ofRestored != ofReplayed;
    }

    /// <summary>Private fields may be caches that reads have filled, so a difference in them is no failure.</summary>
    private void AddGapIfPrivateFieldsDiffer(IStateMachine<TResult> restored, IStateMachine<TResult> replayed)
    {
        if (DeployDigestOf(restored, coversAllFields: true) != DeployDigestOf(replayed, coversAllFields: true))
            _gaps.Add("private fields differ, which count only if CaptureDigest returns CaptureJsonDigest()");
    }

    /// <summary>Restores the final state of a node in the newest build; null if that is impossible.</summary>
    private IStateMachine<TResult>? TryRestore(FinalState newest, FinalState state)
    {
        if (state.SaveFailure is { } failure)
            _gaps.Add($"a build cannot save its state ({failure})");

        try
        {
            // A state has no snapshot if its node was restarted with the same build. The node's later state is checked
            // instead.
            return state.Snapshot is { } snapshot ? Restore(newest, snapshot, state.ActiveVersion) : null;
        }
        catch (Exception exception)
        {
            _gaps.Add($"the newest build cannot restore the snapshot of another ({exception.Message})");
            return null;
        }
    }

    /// <summary>The state of a stopped node. Index is its applied index.</summary>
    private sealed record FinalState(
        int Node, TestBuild<TResult> Build, RaftNodeOptions Options, long Index, int ActiveVersion, long DigestVersion,
        UInt128 Digest)
    {
        /// <summary>The state as its own build has saved it; null unless a deploy has followed.</summary>
        public byte[]? Snapshot { get; set; }

        public string? SaveFailure { get; set; }
    }
}
