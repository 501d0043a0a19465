using Raft.Core;

namespace Raft.Storage.Testing;

/// <summary>A command that a node has applied or refused, and the application version that was active.</summary>
internal readonly record struct RecordedEntry(LogEntry Entry, int ActiveVersion, bool IsRefused);

/// <summary>The state of a stopped node. Index is its applied index.</summary>
internal sealed record FinalState<TResult>(
    int Node, TestBuild<TResult> Build, RaftNodeOptions Options, long Index, int ActiveVersion, long DigestVersion,
    UInt128 Digest)
{
    /// <summary>The state as its own build has saved it; null unless a deploy has followed.</summary>
    public byte[]? Snapshot { get; set; }

    public string? SaveFailure { get; set; }
}

/// <summary>
/// Replays a test cluster's log in a new state machine, and compares its digest with that of each stopped node.
/// </summary>
/// <remarks>
/// A "failure" is returned, and fails the check. A "gap" only records that something could not be verified. A deploy
/// restarts a node with another build, and the newest build does the replay.
/// <code>
/// the replayed state is compared with     by                              a difference is
/// a node's final state, if comparable     Digest                          a failure
/// another build's snapshot, restored      DeployDigest                    a failure
/// the same, including private fields      DeployDigest(coversAllFields)   a gap
/// its own snapshot, restored              Digest                          a failure
/// </code>
/// </remarks>
/// <param name="entries">The applied entries by index.</param>
/// <param name="gaps">Receives the reasons why something could not be compared.</param>
internal sealed class ReplayComparison<TResult>(SortedDictionary<long, RecordedEntry> entries, SortedSet<string> gaps)
{
    /// <summary>Lets the newest build among some states replay the log, and returns the first difference.</summary>
    /// <remarks>
    /// A build cannot apply entries whose version is below its OldestApplicationVersion. Suppose that entries 1-10 have
    /// version 1 and entries 11-20 version 2. Build A supports both, and was stopped at entry 12. Build B supports only
    /// version 2. Then A replays 1-12, and B restores A's snapshot and replays 13-20.
    /// </remarks>
    public string? Replay(List<FinalState<TResult>> states)
    {
        FinalState<TResult> newest = states.MaxBy(state => (state.Options.ApplicationVersion, state.Build.Number))!;
        int oldest = newest.Options.OldestApplicationVersion;
        long lastRetiredIndex = entries.LastOrDefault(entry => entry.Value.ActiveVersion < oldest).Key;
        bool canApplyAll = lastRetiredIndex == 0;
        if (canApplyAll)
        {
            IStateMachine<TResult> replayed = newest.Build.Create(newest.Node);
            replayed.PrepareForReplay();
            return ApplyAndCompare(states, newest, replayed, after: 0);
        }

        // The earlier builds check the retired entries. The newest one continues from a state saved after those.
        List<FinalState<TResult>> earlier = states.FindAll(state => state.Options.OldestApplicationVersion < oldest);
        if (earlier.Count > 0 && Replay(earlier) is { } failure)
            return failure;

        FinalState<TResult>? start =
            states.Where(state => state.Index >= lastRetiredIndex && state.Snapshot is not null)
            .MinBy(state => state.Index);
        if (start is null)
        {
            gaps.Add($"no state was saved from which a build without the versions before {oldest} could replay");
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
        List<FinalState<TResult>> states, FinalState<TResult> newest, IStateMachine<TResult> replayed, long after)
    {
        Queue<RecordedEntry> pending = new(entries.Values.Where(one => one.Entry.Index > after));
        foreach (FinalState<TResult> state in states.Where(state => state.Index >= after).OrderBy(state => state.Index))
        {
            while (pending.Count > 0 && pending.Peek().Entry.Index <= state.Index)
            {
                (LogEntry entry, int activeVersion, bool isRefused) = pending.Dequeue();
                replayed.SetVersion(activeVersion);
                if (!isRefused)
                    Apply(replayed, entry);
                else if (RefusalCheck.FindEffect(replayed, entry) is { } effect)
                    return effect;

                // A typed machine tries out a snapshot after some entries, and describes any data that it would lose.
                if (replayed.LatestLoss() is { } snapshotLoss)
                    return snapshotLoss;
            }

            replayed.SetVersion(state.ActiveVersion);
            if (Differs(state, newest, replayed))
                return $"at entry {state.Index} the state of node {state.Node} differs from a replay of the log";
        }

        IStateMachine<TResult> restored =
            Restore(newest, replayed.SaveToArray(), states.Max(state => state.ActiveVersion));
        return restored.Digest() == replayed.Digest() ? null : "a restored state differs from the one that was saved";
    }

    /// <summary>
    /// True if a node's final state differs from the replay. False if they match, and also if they could not be
    /// compared. A failure to save, restore or digest another build's state is recorded as a gap.
    /// </summary>
    private bool Differs(FinalState<TResult> state, FinalState<TResult> newest, IStateMachine<TResult> replayed)
    {
        // Digests are comparable only between the same assemblies (DigestVersion) and types of state (DigestSalt).
        bool isComparable =
            state.DigestVersion == replayed.DigestVersion && state.Options.DigestSalt == newest.Options.DigestSalt;
        if (isComparable && replayed.Digest() is { } digest && digest != state.Digest)
            return true;

        // That comparison is complete only with the machine's own digest, as the fallback omits private fields.
        // Otherwise the newest build restores the other build's snapshot, as a real node would, and hashes it itself.
        bool omitsPrivateFields = replayed.CaptureDigest() is null;
        bool isFullyCompared = isComparable && !omitsPrivateFields;
        bool needsRestore = state.Build != newest.Build && !isFullyCompared;
        return needsRestore && TryRestore(newest, state) is { } restored
            && RestoredStateDiffers(restored, replayed, omitsPrivateFields);
    }

    private bool RestoredStateDiffers(
        IStateMachine<TResult> restored, IStateMachine<TResult> replayed, bool omitsPrivateFields)
    {
        if (restored.DeployDigest() is not { } ofRestored || replayed.DeployDigest() is not { } ofReplayed)
        {
            gaps.Add("the newest build gives no digest of its state");
            return false;
        }

        if (omitsPrivateFields)
            AddGapIfPrivateFieldsDiffer(restored, replayed);

        return ofRestored != ofReplayed;
    }

    /// <summary>Private fields may be caches that reads have filled, so a difference in them is no failure.</summary>
    private void AddGapIfPrivateFieldsDiffer(IStateMachine<TResult> restored, IStateMachine<TResult> replayed)
    {
        if (restored.DeployDigest(coversAllFields: true) != replayed.DeployDigest(coversAllFields: true))
            gaps.Add("private fields differ, which count only if CaptureDigest returns CaptureJsonDigest()");
    }

    /// <summary>Restores the final state of a node in the newest build; null if that is impossible.</summary>
    private IStateMachine<TResult>? TryRestore(FinalState<TResult> newest, FinalState<TResult> state)
    {
        if (state.SaveFailure is { } failure)
            gaps.Add($"a build cannot save its state ({failure})");

        try
        {
            // A state has no snapshot if its node was restarted with the same build. The node's later state is checked
            // instead.
            return state.Snapshot is { } snapshot ? Restore(newest, snapshot, state.ActiveVersion) : null;
        }
        catch (Exception exception)
        {
            gaps.Add($"the newest build cannot restore the snapshot of another ({exception.Message})");
            return null;
        }
    }

    private static void Apply(IStateMachine<TResult> machine, in LogEntry entry)
    {
        try
        {
            machine.Apply(entry);
        }
        catch (Exception exception) when (machine.IsRefusal(exception))
        {
            // Another build has accepted the entry, which the comparison of the final states judges.
        }
    }

    /// <summary>Restores a snapshot in a new instance of the build that a node has run.</summary>
    private static IStateMachine<TResult> Restore(FinalState<TResult> reader, byte[] snapshot, int version)
    {
        IStateMachine<TResult> restored = reader.Build.Create(reader.Node);
        restored.SetVersion(version);
        using MemoryStream saved = new(snapshot, writable: false);
        restored.Restore(saved);
        return restored;
    }
}
