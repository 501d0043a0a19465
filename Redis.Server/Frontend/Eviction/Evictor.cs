using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Eviction;

/// <summary>
/// Implements maxmemory-policy. All nodes must evict the same keys, so the leader chooses them (the "victims") and
/// proposes their deletion as a log entry. Until that is applied, the data may exceed maxmemory a little, and further
/// writes then wait (<see cref="DeferredWrites"/>). Apply thread only, unless stated otherwise.
/// </summary>
/// <remarks>
/// In one round, OnDue schedules Propose, which appends the entry. When its outcome is known, OnResolved begins the
/// next round if there is still too much data. Four other triggers lead to OnDue:
/// <code>
/// EvictionDue      an entry has left the data above maxmemory
/// EntriesApplied   a batch of entries has ended; this also checks Target, which can be below maxmemory
/// TargetLowered    a waiting write needs the data to shrink further
/// OnTick           retries an attempt that proposed nothing, and covers times without writes
/// </code>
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
    private readonly Action _propose;

    // An eviction is scheduled or in the log. There is only one at a time, so that each choice of victims sees the
    // earlier deletions.
    private bool _isBusy;

    // The last attempt proposed nothing, so the next waits for a tick instead of for a write.
    private bool _waitsForTick;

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
        _propose = Propose;

        // Keys whose slots are migrating are never victims, nor is the stream of changes.
        _sampler = new VictimSampler(context.Databases, (keyspace, key) =>
            context.State.Slots?.IsSettled(key) != false && !context.State.Changes.IsPinned(keyspace, key));
        applyLoop.Observers.EvictionDue = OnDue;

        // TargetLowered is called under the consensus lock, where Post is forbidden because it may run the apply loop
        // on the calling thread. Add just queues the work, which runs when the loop is next signalled.
        capacity.Deferred.TargetLowered = () => applyLoop.Add(Work.Run(ScheduleIfDue));
        applyLoop.EntriesApplied += ScheduleIfDue;
    }

    /// <summary>
    /// The limit that this node itself enforces by evicting: the group's maxmemory if it leads and keys can be evicted
    /// for writes, and otherwise null. TlsMemory uses it to decide how much data may be evicted to make space for TLS
    /// connections. Thread-safe.
    /// </summary>
    public long? OwnLimit =>
        _group.State.Role == RaftRole.Leader && _context.Budget.EvictsForWrites ? _context.Budget.MaxMemory : null;

    // TLS connections take memory outside the heap, and so may leave less of the container for data.
    private long TlsDataLimit => _tlsMemory?.DataLimit ?? MemoryBudget.Unlimited;

    // A size below maxmemory to which the data must shrink. A large waiting write, the leader's full heap or its TLS
    // connections can require that. Unlimited (long.MaxValue) means that there is no such lower size. maxmemory still
    // applies then, because the budget's IsEvictionDue and MeasureBytesToEvict check it themselves.
    private long Target
    {
        get
        {
            if (!_context.Budget.EvictsForWrites)
                return MemoryBudget.Unlimited;
            long target = Math.Min(Math.Min(_capacity.Deferred.Target, _capacity.Heap.DataLimit), TlsDataLimit);
            return target < _context.Budget.MaxMemory ? target : MemoryBudget.Unlimited;
        }
    }

    private bool IsDue => _context.Budget.IsEvictionDue || _context.Budget.UsedBytes > Target;

    /// <summary>Called at each tick of the Raft clock, on its thread.</summary>
    public void OnTick()
    {
        if (IsDue && _group.State.Role == RaftRole.Leader)
        {
            _applyLoop.Post(() =>
            {
                _waitsForTick = false;
                OnDue();
            });
        }
    }

    private void OnDue()
    {
        if (_isBusy || _waitsForTick || _group.State.Role != RaftRole.Leader)
            return;

        _isBusy = true;
        _applyLoop.Post(_propose); // after the entries that are already queued
    }

    private void Propose()
    {
        // As in Redis, the data does not change during CLIENT PAUSE. Nor are victims chosen from an incomplete state,
        // such as one that a snapshot is replacing.
        bool mayPropose = IsDue && !_applyLoop.IsStateIncomplete && _pause.Kind == PauseKind.None;
        long target = Target;
        IReadOnlyList<Victim> victims = [];
        if (mayPropose)
        {
            ReleaseSpareMemoryForTls();

            // The uncommitted writes are applied before the eviction entry, so the entry names victims for their bytes
            // too. When it is applied, it deletes only as many victims as are needed.
            long bytes = _context.Budget.MeasureBytesToEvict(target) + _group.Statistics.UncommittedBytes;
            victims = _sampler.Choose(bytes, _context.Options.Eviction, _options.Order, _options.Samples);
        }

        // The call of Append proposes the eviction. If it is accepted, this class stays busy until OnResolved. If it is
        // refused, or there are no victims, the round ends here, and a tick retries if there is still too much data.
        _isBusy = victims.Count > 0
            && _proposer.Append(EvictionPayload.Build(victims, target), OnResolved) == ProposeResult.Accepted;
        _waitsForTick = !_isBusy && IsDue;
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
        _isBusy = false;
        ScheduleIfDue();
    }

    private void ScheduleIfDue()
    {
        if (IsDue)
            OnDue();
    }
}
