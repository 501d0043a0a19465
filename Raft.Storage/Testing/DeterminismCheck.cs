using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Storage.Testing;

/// <summary>A build of the program under test.</summary>
/// <param name="Number">0 for the first build; later ones have higher numbers.</param>
/// <param name="Create">Creates the state machine of a node.</param>
/// <param name="Settings">Changes the cluster's settings for the nodes of this build.</param>
internal sealed record TestBuild<TResult>(
    int Number, Func<int, IStateMachine<TResult>> Create, Func<RaftNodeOptions, RaftNodeOptions>? Settings);

/// <summary>
/// Checks that a state machine is deterministic, after a <see cref="RaftTestCluster{TResult}"/> has stopped. The state
/// machine must provide a digest. A new instance replays the recorded entries. When it reaches the last entry that a
/// node applied, its digest must equal that node's final digest. A second instance restores a snapshot of the replayed
/// state, and must then have the same digest. A refused command must leave the digest as it was. No check depends on
/// timing or on a majority.
/// </summary>
/// <remarks>
/// A difference is a failure, and throws. What could not be checked is a gap. Gaps cause a warning if there was a
/// deploy, which is the restart of a node with another build. A deploy adds a third check: the newest build restores
/// snapshots of the nodes' final states, which are compared with its replay. A typed state machine also gets a
/// <see cref="ProbedReplay{TResult}"/>, even if it has no digest.
/// </remarks>
internal sealed class DeterminismCheck<TResult>
{
    private readonly Lock _lock = new();

    // The applied entries by index.
    private readonly SortedDictionary<long, RecordedEntry> _entries = [];

    // A state is added when a node stops, so a node that is restarted has several.
    private readonly List<FinalState<TResult>> _states = [];

    // For each stopped node, the instance that still holds its final state. State is the same object as in _states.
    private readonly Dictionary<int, (FinalState<TResult> State, IStateMachine<TResult> Machine)> _stopped = [];
    private readonly SortedSet<string> _gaps = new(StringComparer.Ordinal);

    // For each build of a typed state machine, by its number: the node that has applied the most entries with it.
    private readonly SortedDictionary<int, TypedRun> _typedRuns = [];
    private ILoggerFactory? _loggers;
    private string? _failure;
    private bool _cannotReplay;
    private bool _lacksDigest;
    private bool _hasDeploy;

    /// <summary>Prepares for a node that is about to start.</summary>
    /// <returns>The observer of its entries; null if the node is not checked.</returns>
    public Action<LogEntry, bool>? Observe(IStateMachine<TResult> machine, RaftNodeOptions options)
    {
        _loggers = options.LoggerFactory;
        if (options.Role == MemberRole.Witness)
            return null;

        if (FindObstacle(machine, options) is { } obstacle)
        {
            AbandonReplay(obstacle);
            return null;
        }

        if (machine.CaptureOwnOrPublicDigest() is not null)
            return Observer;

        lock (_lock)
        {
            _lacksDigest = true;
            _gaps.Add($"{machine.GetType().Name} has no digest (override CaptureDigest)");
        }

        return (machine as INodeBound<TResult>)?.CreateProbe() is null ? null : Observer;

        void Observer(LogEntry entry, bool isRefused) =>
            Record(entry, options.ApplicationVersion > 0 ? machine.ActiveVersion : 0, isRefused);
    }

    public void OnStopped(
        int number, RaftNode<TResult> node, IStateMachine<TResult> machine, TestBuild<TResult> build,
        RaftNodeOptions options)
    {
        RaftReplica replica = node.Member.Replica;
        lock (_lock)
        {
            _stopped.Remove(number);

            // The nodes have also compared their digests while they ran. An advisory digest covers private caches.
            StateDigests digests = replica.Digests;
            if (digests.DivergedAt is not null || digests is { IsAdvisory: false, Latest.Differing.Count: > 0 })
                _failure ??= $"node {number} has seen the states of the nodes differ";

            if (node.Completion.IsFaulted || node.WasAbandoned)
            {
                AbandonReplay($"node {number} has failed");
                return;
            }

            _failure ??= machine.FindLoss(); // data that a snapshot of this state would lose
            if (node.HasState && (machine as INodeBound<TResult>)?.CreateProbe() is { } probe
                && replica.Loop.AppliedIndex > (_typedRuns.GetValueOrDefault(build.Number)?.Index ?? 0))
            {
                _typedRuns[build.Number] = new(number, build, options, replica.Loop.AppliedIndex, probe);
            }

            if (!_cannotReplay && !_lacksDigest && node.HasState && machine.Digest() is { } digest)
            {
                FinalState<TResult> state = new(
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
            if (!_stopped.Remove(number, out (FinalState<TResult> State, IStateMachine<TResult> Machine) last))
                return;

            try
            {
                last.State.Snapshot = last.Machine.SaveToArray();
            }
            catch (Exception exception)
            {
                last.State.SaveFailure = exception.Message;
            }
        }
    }

    /// <summary>Runs the check, once.</summary>
    /// <param name="isEnabled">If false, nothing is compared or thrown, but gaps are still reported.</param>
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
            if (failure is null && !_cannotReplay && !_lacksDigest && _states.Count > 0)
                failure = new ReplayComparison<TResult>(_entries, _gaps).Replay(_states);

            if (!_cannotReplay)
                failure ??= ProbeNewestBuild();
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
        return null;
    }

    /// <summary>Probes the newest build that can apply the log from its first entry.</summary>
    private string? ProbeNewestBuild()
    {
        int firstVersion = _entries.Values.FirstOrDefault().ActiveVersion;
        if (_typedRuns.Values.LastOrDefault(one => one.Options.OldestApplicationVersion <= firstVersion) is not { } run)
            return null;

        RecordedEntry[] entries = [.. _entries.Values.TakeWhile(recorded => recorded.Entry.Index <= run.Index)];
        return new ProbedReplay<TResult>(() => run.Build.Create(run.Node), entries).FindFault(run.Probe);
    }

    private void AbandonReplay(string reason)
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
        bool CoversFirstBuild(FinalState<TResult> state) => state.Build.Number == 0 && state.Index >= firstCommand;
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

    private void Record(LogEntry entry, int activeVersion, bool isRefused)
    {
        lock (_lock)
        {
            // After a forced recovery (one node continues without the lost majority), nodes may have applied different
            // entries at one index, so there is no single log to replay.
            LogEntry copy = entry with { Payload = entry.Payload.ToArray() };
            bool isNew = _entries.TryAdd(entry.Index, new RecordedEntry(copy, activeVersion, isRefused));
            if (!isNew && _entries[entry.Index].Entry.Id != entry.Id)
                AbandonReplay("a recovery has replaced entries");
        }
    }

    private sealed record TypedRun(
        int Node, TestBuild<TResult> Build, RaftNodeOptions Options, long Index, IStateProbe<TResult> Probe);
}
