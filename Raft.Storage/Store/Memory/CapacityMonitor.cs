using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// Tells the other members how large a store this node can hold. On the leader, it also logs the
/// <see cref="SizeLimit"/>: the size that a majority can hold, so that one small node costs the others no write.
/// </summary>
internal sealed class CapacityMonitor
{
    private const long BytesPerMebibyte = 1024 * 1024;

    // The capacity of a member that has just connected, and has reported nothing yet.
    private const long Unknown = 0;

    private readonly RaftNode<long> _node;
    private readonly StoreEngine _engine;
    private readonly long _maxBytes;
    private readonly CapacityEstimate _estimate = new();
    private (long Term, long Bytes) _proposed;
    private long _capacity = SizeLimit.Unlimited;
    private long _countedSize; // this store's part in the size of all stores of the process
    private bool _hasRefused;

    /// <param name="node">The node.</param>
    /// <param name="engine">Has the store.</param>
    /// <param name="maxBytes">The size that the program allows at most.</param>
    public CapacityMonitor(RaftNode<long> node, StoreEngine engine, long maxBytes)
    {
        _node = node;
        _engine = engine;
        _maxBytes = maxBytes;
        if (!node.HasState)
            return;

        node.Member.Replica.Housekeeping += OnHousekeeping;
        _ = node.Completion.ContinueWith(_ => CountSize(0), Platform.Pool);
    }

    /// <summary>The size at which the store is full. Thread-safe.</summary>
    public long Limit
    {
        get
        {
            lock (_engine.Lock)
                return _engine.Store.Limit.Bytes;
        }
    }

    /// <summary>Why an operator should look at the store's size; null if there is no need. Thread-safe.</summary>
    public string? Warning
    {
        get
        {
            long size = _engine.Store.State.Bytes;
            long limit = Limit;
            long capacity = Volatile.Read(ref _capacity);
            if (size < Math.Min(limit, capacity) / 4 * 3)
                return null;

            string allowed = capacity < limit - (limit / 8)
                ? $"this node has memory for {Describe(capacity)}" : $"is full at {Describe(limit)}";
            return $"The store holds {Describe(size)}, and {allowed}. {Advice}";
        }
    }

    private string Advice => _maxBytes <= Limit
        ? $"Remove data, or allow it more memory by {nameof(RaftStore.MaxBytes)}."
        : "Remove data, or give the nodes more memory.";

    /// <summary>Called on the apply loop for a write that did not fit.</summary>
    public void OnRefused() => Volatile.Write(ref _hasRefused, true);

    public RaftUnavailableException Full() => new(
        $"The store is full, because it holds {Describe(_engine.Store.State.Bytes)}: nothing was done. "
        + $"Reads continue, and so do writes that do not make it grow. {Advice}");

    private static string Describe(long bytes) =>
        bytes < 10 * BytesPerMebibyte ? $"{bytes / 1024} KiB" : $"{bytes / BytesPerMebibyte} MiB";

    private void CountSize(long size)
    {
        if (!Platform.IsSimulated)
            ProcessHeap.OnStoreChanged(size - Interlocked.Exchange(ref _countedSize, size));
    }

    private void OnHousekeeping(RaftServer server)
    {
        long size = _engine.Store.State.Bytes;
        CountSize(size);
        if (!_engine.IsLoading)
        {
            long estimate = MeasureHeap(size) is { } heap ? _estimate.Update(size, heap) : SizeLimit.Unlimited;
            Volatile.Write(ref _capacity, Math.Min(estimate, _maxBytes));
        }

        // A backup may have brought a limit into a cluster that allows a downgrade, which must be able to lift it.
        NodeMember member = _node.Member;
        bool isSupported = member.Protocol.Required >= NodeCodec.BoundedStoreProtocol;
        if (isSupported)
        {
            member.Capacities.Own = _capacity;
            member.Capacities.Send(server);
        }

        if (server.Role != RaftRole.Leader || member.ApplicationUpgrades.DefersProposals)
            return;

        if ((isSupported ? CapacityOfMajority(server) : SizeLimit.Unlimited) is not Unknown and long bytes)
            LogIfChanged(server, bytes);
    }

    private HeapUse? MeasureHeap(long size)
    {
        if (Platform.Simulation is not { } simulation)
            return ProcessHeap.Measure(Interlocked.Exchange(ref _hasRefused, false));

        return simulation.Heap is { } heap ? new HeapUse(heap.Limit, heap.Live, Stored: size) : null;
    }

    /// <summary>A member that is down cannot be one of the majority that will hold the next write.</summary>
    private long CapacityOfMajority(RaftServer server)
    {
        IReadOnlyList<Member> members = server.Configuration.Members;
        int majority = (members.Count(member => member.IsVoter) / 2) + 1;
        long[] capacities = [.. members.Where(member => member.CanLead() && IsUp(member.Id)).Select(CapacityOf)];
        return capacities is [] || capacities.Contains(Unknown)
            ? Unknown : capacities.OrderDescending().Take(majority).Min();

        bool IsUp(int id) => id == server.NodeId || _node.Member.Network.LinkTo(id)?.Queue is not null;

        long CapacityOf(Member member) =>
            member.Id == server.NodeId ? _capacity : _node.Member.Capacities.Of(member.Id);
    }

    private void LogIfChanged(RaftServer server, long bytes)
    {
        // The applied limit is read without the engine's lock, because a long entry must not delay the heartbeats.
        long logged = _proposed.Term == server.Term ? _proposed.Bytes : _engine.Store.Limit.Bytes;
        if (bytes == logged || _node.Member.Append(server, SizeLimit.EntryFor(bytes), out _) != ProposeResult.Accepted)
            return;

        _proposed = (server.Term, bytes);
        server.Replicate();
    }
}
