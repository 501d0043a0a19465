using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Eviction;

/// <summary>
/// Implements maxmemory-policy. All nodes must evict the same keys, so the leader chooses them and proposes their
/// deletion as a log entry. Until that is applied, the data may exceed maxmemory a little, and further writes then wait
/// (<see cref="DeferredWrites"/>). Apply thread only, unless stated otherwise.
/// </summary>
/// <remarks>
/// There is only one round of eviction at a time, so that each choice of victims sees the earlier deletions.
/// </remarks>
internal sealed class Evictor
{
    private readonly CommandContext _context;
    private readonly IGroupView _group;
    private readonly IProposer _proposer;
    private readonly ServerApplyLoop _applyLoop;
    private readonly ClientPause _pause;
    private readonly EvictionSection _options;
    private readonly NodeCapacity _capacity;
    private readonly TlsMemory? _tlsMemory;
    private readonly VictimSampler _sampler;
    private readonly Action _runRound;
    private Phase _phase = Phase.Idle;

    public Evictor(CommandContext context, IGroupView group, IProposer proposer, ServerApplyLoop applyLoop,
        ClientPause pause, EvictionSection options, NodeCapacity capacity, TlsMemory? tlsMemory)
    {
        _context = context;
        _group = group;
        _proposer = proposer;
        _applyLoop = applyLoop;
        _pause = pause;
        _options = options;
        _capacity = capacity;
        _tlsMemory = tlsMemory;
        _runRound = RunRound;
        _sampler = new VictimSampler(context.Databases, MayEvict);
        applyLoop.Observers.EvictionDue = BeginRound;

        // TargetLowered is called under the consensus lock, where Post is forbidden because it may run the apply loop
        // on the calling thread. Add just queues the work, which runs when the loop is next signalled.
        capacity.Deferred.TargetLowered = () => applyLoop.Add(Work.Run(BeginRoundIfDue));
        applyLoop.EntriesApplied += BeginRoundIfDue;
    }

    private enum Phase
    {
        Idle,

        /// <summary>A round is scheduled, or its entry is in the log.</summary>
        Evicting,

        /// <summary>There is too much data, but the last round could propose nothing. The next tick retries.</summary>
        WaitingForTick,
    }

    /// <summary>maxmemory, if this node leads and evicts keys to enforce it; otherwise null. Thread-safe.</summary>
    public long? EnforcedMaxMemory => IsLeader && _context.Budget.EvictsForWrites ? _context.Budget.MaxMemory : null;

    private bool IsLeader => _group.State.Role == RaftRole.Leader;

    // TLS connections take memory outside the heap, and so may leave less of the container for data.
    private long TlsDataLimit => _tlsMemory?.DataLimit ?? MemoryBudget.Unlimited;

    // A large waiting write, a full heap or TLS connections can require the data to shrink below maxmemory. This is the
    // size that they require, or Unlimited if there is none.
    private long TargetBelowMaxMemory
    {
        get
        {
            if (!_context.Budget.EvictsForWrites)
                return MemoryBudget.Unlimited;
            long target = Math.Min(Math.Min(_capacity.Deferred.Target, _capacity.Heap.DataLimit), TlsDataLimit);
            return target < _context.Budget.MaxMemory ? target : MemoryBudget.Unlimited;
        }
    }

    private bool ExceedsMaxMemory => _context.Budget.IsEvictionDue;

    private bool IsDue => ExceedsMaxMemory || _context.Budget.UsedBytes > TargetBelowMaxMemory;

    // The state is incomplete while a snapshot replaces it. As in Redis, the data does not change during CLIENT PAUSE.
    private bool MayChangeData => !_applyLoop.IsStateIncomplete && _pause.Kind == PauseKind.None;

    /// <summary>Called at each tick of the Raft clock, on its thread. It covers the times without writes.</summary>
    public void OnTick()
    {
        if (IsDue && IsLeader)
            _applyLoop.Post(BeginRoundAtTick);
    }

    private void BeginRoundAtTick()
    {
        if (_phase == Phase.WaitingForTick)
            _phase = Phase.Idle;

        BeginRound();
    }

    private void BeginRoundIfDue()
    {
        if (IsDue)
            BeginRound();
    }

    private void BeginRound()
    {
        if (_phase != Phase.Idle || !IsLeader)
            return;

        _phase = Phase.Evicting;
        _applyLoop.Post(_runRound); // after the entries that are already queued
    }

    private void RunRound()
    {
        if (IsDue && MayChangeData && TryProposeEviction())
            _phase = Phase.Evicting;
        else
            _phase = IsDue ? Phase.WaitingForTick : Phase.Idle;
    }

    private bool TryProposeEviction()
    {
        long target = TargetBelowMaxMemory;
        ReleaseSpareMemoryForTls();
        IReadOnlyList<Victim> victims = ChooseVictims(target);
        if (victims.Count == 0)
            return false;

        return _proposer.Append(EvictionPayload.Build(victims, target), OnResolved) == ProposeResult.Accepted;
    }

    /// <summary>Chooses enough keys to bring the data within both maxmemory and the target.</summary>
    private IReadOnlyList<Victim> ChooseVictims(long target)
    {
        // The uncommitted writes are applied before the eviction entry, so the entry names victims for their bytes
        // too. When it is applied, it deletes only as many victims as are needed.
        long bytes = _context.Budget.MeasureBytesToEvict(target) + _group.Statistics.UncommittedBytes;
        return _sampler.Choose(bytes, _context.Options.Eviction, _options.Order, _options.Samples);
    }

    /// <summary>Keys whose slots are migrating are never victims, nor is the stream of changes.</summary>
    private bool MayEvict(Keyspace keyspace, ReadOnlySpan<byte> key)
    {
        bool isMigrating = _context.State.Slots is { } slots && !slots.IsSettled(key);
        return !isMigrating && !_context.State.Changes.IsPinned(keyspace, key);
    }

    /// <summary>Evicted records leave gaps, which TLS connections cannot use until that memory is released.</summary>
    private void ReleaseSpareMemoryForTls()
    {
        long excess = _context.Budget.UsedBytes - TlsDataLimit;
        if (excess > 0)
            _context.Databases.RequestDefragmentation(excess);
    }

    private void OnResolved(ProposalFate fate, EntryId entry)
    {
        if (_phase == Phase.Evicting)
            _phase = Phase.Idle;

        BeginRoundIfDue();
    }
}
