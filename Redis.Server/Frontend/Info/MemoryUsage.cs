using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Info;

/// <summary>
/// A sample of the node's memory use, in bytes. As in Redis, "used memory" is what maxmemory limits. Here it covers
/// keys, values, their tables, scripts and functions. The rest of the process (garbage, log cache, buffers, runtime) is
/// included only in totals such as <see cref="Allocated"/> and <see cref="Resident"/>.
/// </summary>
internal sealed class MemoryUsage
{
    public MemoryUsage(ServerOptions options, Databases databases, Scripts scripts, IGroupView group,
        NodeCapacity capacity, ClientRegistry clients, CommandMeter meter, long resident)
    {
        Used = capacity.UsedMemory;
        StoredReplyBytes = databases.StoredReplies.CountedBytes;
        Overhead = databases.TableBytes + scripts.Bytes + StoredReplyBytes;
        Peak = Math.Max(meter.Sampler.PeakMemory, Used);
        Keys = databases.Count;
        Resident = resident;
        Allocated = ProcessUsage.ObjectBytes;
        Committed = Math.Max(ProcessUsage.CommittedBytes, Allocated);
        System = NodeHeap.OfProcess.Bytes;
        Clients = clients.RecentBuffers.Bytes;
        LogCache = group.Statistics.CacheBytes;
        Limit = options.Data.MaxMemory > 0 && capacity.MaxMemory < MemoryBudget.Unlimited
            ? capacity.MaxMemory : options.Data.MaxMemory;
        CachedScripts = scripts.Cache.Bytes;
        Functions = scripts.Libraries.Bytes;
    }

    /// <summary>The memory that maxmemory limits.</summary>
    public long Used { get; }

    /// <summary>The part of <see cref="Used"/> taken by tables, scripts, functions and stored replies.</summary>
    public long Overhead { get; }

    /// <summary>The part of <see cref="Used"/> taken by the replies that RAFT.ONCE stores to answer retries.</summary>
    public long StoredReplyBytes { get; }

    /// <summary>The part of <see cref="Used"/> taken by keys and values.</summary>
    public long Dataset => Used - Overhead;

    /// <summary>The highest value of <see cref="Used"/> since startup.</summary>
    public long Peak { get; }

    public long Keys { get; }

    /// <summary>The resident set size of the process.</summary>
    public long Resident { get; }

    /// <summary>Objects on the managed heap, including garbage.</summary>
    public long Allocated { get; }

    /// <summary>The memory that the managed heap has committed.</summary>
    public long Committed { get; }

    /// <summary>The memory available to the process.</summary>
    public long System { get; }

    /// <summary>The buffers of client connections.</summary>
    public long Clients { get; }

    /// <summary>The log entries cached in memory.</summary>
    public long LogCache { get; }

    /// <summary>maxmemory, lowered to what a majority of the voters holds; 0 if it is not set.</summary>
    public long Limit { get; }

    /// <summary>The script cache.</summary>
    public long CachedScripts { get; }

    /// <summary>The function libraries.</summary>
    public long Functions { get; }
}
