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
internal sealed class DeterminismCheck<TResult>
{
    private readonly Lock _lock = new();
    private readonly SortedDictionary<long, (LogEntry Entry, int ActiveVersion)> _entries = [];
    private readonly List<FinalState> _states = [];
    private string? _failure;
    private bool _cannotReplay;

    /// <summary>Prepares for a node that is about to start.</summary>
    /// <returns>The observer of its entries; null if the node is not checked.</returns>
    public Action<LogEntry>? Observe(IStateMachine<TResult> machine, RaftNodeOptions options)
    {
        if (options.Role == MemberRole.Witness)
            return null;

        // A durable state machine (one with its own database) is not checked, because the replaying instance would
        // share that database.
        bool isChecked = options.DigestInterval > TimeSpan.Zero && options.SkippedEntries.Count == 0
            && machine is not IDurableStateMachine<TResult> && CaptureDigest(machine) is not null;
        _cannotReplay |= !isChecked;
        return isChecked ? entry => Record(entry, options.ApplicationVersion > 0 ? machine.ActiveVersion : 0) : null;
    }

    /// <summary>Records the state of a node that has stopped.</summary>
    public void Add(
        int number, RaftNode<TResult> node, IStateMachine<TResult> machine, TestBuild<TResult> build,
        RaftNodeOptions options)
    {
        RaftReplica replica = node.Member.Replica;
        lock (_lock)
        {
            if (replica.Digests.DivergedAt is not null || replica.Digests.Latest?.Differing.Count > 0)
                _failure ??= $"node {number} has seen the states of the nodes differ";

            if (!node.Completion.IsFaulted && !node.WasAbandoned)
                _failure ??= FindLoss(machine);

            // WasAbandoned: the node stopped while its state machine was still running.
            if (node.Completion.IsFaulted || node.WasAbandoned)
            {
                _cannotReplay = true;
            }
            else if (!_cannotReplay && node.HasState && DigestOf(machine) is { } digest)
            {
                _states.Add(new FinalState(
                    number, build, options, replica.Loop.AppliedIndex, node.ActiveVersion, machine.DigestVersion,
                    digest));
            }
        }
    }

    /// <summary>Runs the check, once.</summary>
    /// <exception cref="InvalidOperationException">States differ.</exception>
    public void Verify(bool isEnabled)
    {
        string? failure = isEnabled ? _failure ?? (_cannotReplay || _states.Count == 0 ? null : Replay()) : null;
        (_failure, _cannotReplay) = (null, true);
        if (failure is not null)
        {
            throw new InvalidOperationException(
                $"The state machine does not replicate correctly: {failure}. Apply must use only the state and the "
                + "entry, Restore must restore all that Apply changes, and the digest must not depend on either. A "
                + "later build may change Apply only under a higher ActiveVersion.");
        }
    }

    private static Action<Stream>? CaptureDigest(IStateMachine<TResult> machine) =>
        machine.CaptureDigest() ?? (machine as INodeBound<TResult>)?.CaptureTestDigest();

    /// <summary>Compares a typed state with its restored copy, which finds what a digest of its JSON cannot.</summary>
    private static string? FindLoss(IStateMachine<TResult> machine) =>
        Describe((machine as INodeBound<TResult>)?.FindSnapshotLoss());

    private static string? Describe(string? loss) =>
        loss is null ? null : $"a snapshot would not restore the state: {loss.TrimEnd('.')}";

    private static UInt128? DigestOf(IStateMachine<TResult> machine) =>
        CaptureDigest(machine) is { } write ? StateMachineDigests<TResult>.Hash(write) : null;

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

    /// <summary>Like a node, it leaves a state machine alone whose program has no versions.</summary>
    private static void SetVersion(IStateMachine<TResult> machine, int version)
    {
        if (version > 0)
            machine.ActiveVersion = version;
    }

    private void Record(LogEntry entry, int activeVersion)
    {
        lock (_lock)
        {
            // After a forced recovery (one node continues without the lost majority), nodes may have applied different
            // entries at one index, so there is no single log to replay.
            if (!_entries.TryAdd(entry.Index, (entry with { Payload = entry.Payload.ToArray() }, activeVersion)))
                _cannotReplay |= _entries[entry.Index].Entry.Id != entry.Id;
        }
    }

    private string? Replay()
    {
        // Only the newest build can apply every entry.
        FinalState newest = _states.MaxBy(state => (state.Options.ApplicationVersion, state.Build.Number))!;
        IStateMachine<TResult> replayed = newest.Build.Create(newest.Node);
        Queue<(LogEntry Entry, int ActiveVersion)> entries = new(_entries.Values);
        foreach (FinalState state in _states.OrderBy(state => state.Index))
        {
            while (entries.Count > 0 && entries.Peek().Entry.Index <= state.Index)
            {
                (LogEntry entry, int activeVersion) = entries.Dequeue();
                SetVersion(replayed, activeVersion);
                Apply(replayed, entry);
                if (Describe((replayed as INodeBound<TResult>)?.SnapshotLoss) is { } loss)
                    return loss;
            }

            SetVersion(replayed, state.ActiveVersion);
            if (state.Version == replayed.DigestVersion && state.Options.DigestSalt == newest.Options.DigestSalt
                && DigestOf(replayed) is { } digest && digest != state.Digest)
            {
                return $"at entry {state.Index} the state of node {state.Node} differs from a replay of the log";
            }
        }

        using MemoryStream snapshot = new();
        (replayed.Capture() ?? replayed.Save)(snapshot);
        IStateMachine<TResult> restored = newest.Build.Create(newest.Node);
        SetVersion(restored, _states.Max(state => state.ActiveVersion));
        using MemoryStream saved = new(snapshot.ToArray(), writable: false);
        restored.Restore(saved);
        return DigestOf(restored) == DigestOf(replayed) ? null : "a restored state differs from the one that was saved";
    }

    private sealed record FinalState(
        int Node, TestBuild<TResult> Build, RaftNodeOptions Options, long Index, int ActiveVersion, long Version,
        UInt128 Digest);
}
