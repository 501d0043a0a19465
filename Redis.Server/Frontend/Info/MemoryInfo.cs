using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Info;

/// <summary>INFO memory. Fields that have no counterpart in this server are constants.</summary>
internal sealed class MemoryInfo(ServerOptions options, Databases databases, Scripts scripts, IGroupView group,
    NodeCapacity capacity, ClientRegistry clients, CommandMeter meter, MessageRing messages)
{
    // Reading it from the system would be the largest part of each INFO in a crowd.
    private readonly SampledFigure<long> _resident = new(static () => ProcessUsage.ResidentBytes);

    public MemoryUsage Measure() =>
        new(options, databases, scripts, group, capacity, clients, meter, _resident.Read(clients.Count));

    public void Write(StringBuilder text)
    {
        MemoryUsage memory = Measure();
        InfoText.Section(text, "Memory",
            ("used_memory", memory.Used),
            ("used_memory_human", InfoText.HumanBytes(memory.Used)),
            ("used_memory_rss", memory.Resident),
            ("used_memory_rss_human", InfoText.HumanBytes(memory.Resident)),
            ("used_memory_peak", memory.Peak),
            ("used_memory_peak_human", InfoText.HumanBytes(memory.Peak)),
            ("used_memory_peak_time", meter.Sampler.PeakMemoryAt / 1000),
            ("used_memory_peak_perc", InfoText.Percent(memory.Used, memory.Peak)),
            ("used_memory_overhead", memory.Overhead),
            ("used_memory_startup", 0),
            ("used_memory_dataset", memory.Dataset),
            ("used_memory_dataset_perc", InfoText.Percent(memory.Dataset, memory.Used)),
            ("allocator_allocated", memory.Allocated),
            ("allocator_active", memory.Committed),
            ("allocator_resident", memory.Committed),
            ("allocator_muzzy", 0),
            ("total_system_memory", memory.System),
            ("total_system_memory_human", InfoText.HumanBytes(memory.System)),
            ("used_memory_lua", scripts.EngineBytes),
            ("used_memory_vm_eval", scripts.EngineBytes),
            ("used_memory_lua_human", InfoText.HumanBytes(scripts.EngineBytes)),
            ("used_memory_scripts_eval", scripts.Cache.Bytes),
            ("number_of_cached_scripts", scripts.Cache.Count),
            ("number_of_functions", scripts.Libraries.FunctionCount),
            ("number_of_libraries", scripts.Libraries.Count),
            ("used_memory_vm_functions", 0), // scripts and functions share one Lua state
            ("used_memory_vm_total", scripts.EngineBytes),
            ("used_memory_vm_total_human", InfoText.HumanBytes(scripts.EngineBytes)),
            ("used_memory_functions", scripts.Libraries.Bytes),
            ("used_memory_scripts", scripts.Bytes),
            ("used_memory_scripts_human", InfoText.HumanBytes(scripts.Bytes)),
            // Not in Redis: the replies that are stored for retries of requests with an idempotency token (RAFT.ONCE).
            ("used_memory_once_answers", memory.StoredReplyBytes),
            ("number_of_once_answers", databases.StoredReplies.Count),
            // Not in Redis either: what this node remembers for the proxies that may move here (ProxyHistory).
            ("mem_change_journal", databases.Journal.Bytes),
            ("mem_recent_messages", messages.Bytes),
            ("maxmemory", memory.Limit),
            ("maxmemory_human", InfoText.HumanBytes(memory.Limit)),
            ("maxmemory_policy", options.Data.Eviction.Policy),
            ("allocator_frag_ratio", InfoText.Ratio(memory.Committed, memory.Allocated)),
            ("allocator_frag_bytes", memory.Committed - memory.Allocated),
            ("allocator_rss_ratio", "1.00"),
            ("allocator_rss_bytes", 0),
            ("rss_overhead_ratio", InfoText.Ratio(memory.Resident, memory.Committed)),
            ("rss_overhead_bytes", memory.Resident - memory.Committed),
            ("mem_fragmentation_ratio", InfoText.Ratio(memory.Resident, memory.Used)),
            ("mem_fragmentation_bytes", memory.Resident - memory.Used),
            ("mem_not_counted_for_evict", 0),
            ("mem_replication_backlog", memory.LogCache),
            ("mem_total_replication_buffers", memory.LogCache),
            ("mem_replica_full_sync_buffer", 0),
            ("mem_clients_slaves", 0),
            ("mem_clients_normal", memory.Clients),
            ("mem_clients_normal_shared", 0),
            ("mem_clients_normal_unshared", memory.Clients),
            ("mem_cluster_slot_migration_output_buffer", 0),
            ("mem_cluster_slot_migration_input_buffer", 0),
            ("mem_cluster_slot_migration_input_buffer_peak", 0),
            ("mem_cluster_links", 0),
            ("mem_aof_buffer", 0),
            ("mem_allocator", "dotnet-gc"),
            ("mem_overhead_db_hashtable_rehashing", 0),
            ("active_defrag_running", 0),
            ("lazyfree_pending_objects", 0),
            ("lazyfreed_objects", databases.LazilyFreed));
    }
}
