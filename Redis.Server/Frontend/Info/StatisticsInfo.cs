using System.Globalization;
using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Eviction;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Info;

/// <summary>INFO stats, commandstats, errorstats and latencystats.</summary>
internal sealed class StatisticsInfo(Databases databases, Scripts scripts, Channels channels,
    Invalidations invalidations, UserDirectory users, ClientRegistry clients, CommandMeter meter, ModuleHooks hooks,
    TimeAboveLimit aboveLimit)
{
    public void WriteStats(StringBuilder text)
    {
        Traffic traffic = clients.Traffic;
        ServerSampler sampler = meter.Sampler;
        (long iterations, TimeSpan busy) = SocketLoop.Statistics;
        (long Count, long Longest, long Sum) slow = meter.SlowLog.Statistics;
        double iterationsPerSecond = sampler.LoopIterations.PerSecond;
        InfoText.Section(text, "Stats",
            ("total_connections_received", clients.Accepted),
            ("total_commands_processed", meter.Statistics.Processed),
            ("instantaneous_ops_per_sec", (long)sampler.Commands.PerSecond),
            ("total_net_input_bytes", traffic.BytesIn),
            ("total_net_output_bytes", traffic.BytesOut),
            ("total_net_repl_input_bytes", 0),
            ("total_net_repl_output_bytes", 0),
            ("instantaneous_input_kbps", InfoText.Decimal(sampler.BytesIn.PerSecond / 1024)),
            ("instantaneous_output_kbps", InfoText.Decimal(sampler.BytesOut.PerSecond / 1024)),
            ("instantaneous_input_repl_kbps", "0.00"),
            ("instantaneous_output_repl_kbps", "0.00"),
            ("rejected_connections", clients.Rejected));
        // The replication module inserts its sync_* fields here.
        hooks.InfoRows.Write("stats.sync", text);
        InfoText.Fields(text,
            ("expired_subkeys", databases.ExpiredFields),
            ("expired_subkeys_active", databases.ActivelyExpired.Fields),
            ("expired_keys", databases.ExpiredKeys),
            ("expired_keys_active", databases.ActivelyExpired.Keys),
            ("expired_stale_perc", "0.00"),
            ("expired_time_cap_reached_count", 0),
            ("expire_cycle_cpu_milliseconds", 0),
            ("evicted_keys", databases.EvictedKeys),
            ("evicted_clients", clients.Evicted),
            ("evicted_scripts", scripts.Cache.Evicted),
            ("total_eviction_exceeded_time", aboveLimit.Total),
            ("current_eviction_exceeded_time", aboveLimit.Current),
            ("keyspace_hits", databases.Hits),
            ("keyspace_misses", databases.Misses),
            ("pubsub_channels", channels.Count(SubscriptionKind.Channel)),
            ("pubsub_patterns", channels.Count(SubscriptionKind.Pattern)),
            ("pubsubshard_channels", channels.Count(SubscriptionKind.ShardChannel)),
            ("latest_fork_usec", 0),
            ("total_forks", 0),
            ("migrate_cached_sockets", 0),
            ("slave_expires_tracked_keys", 0),
            ("active_defrag_hits", 0),
            ("active_defrag_misses", 0),
            ("active_defrag_key_hits", 0),
            ("active_defrag_key_misses", 0),
            ("total_active_defrag_time", 0),
            ("current_active_defrag_time", 0),
            ("tracking_total_keys", invalidations.KeyCount),
            ("tracking_total_items", invalidations.ItemCount),
            ("tracking_total_prefixes", invalidations.PrefixCount),
            ("unexpected_error_replies", 0),
            ("total_error_replies", meter.Statistics.Errors),
            ("dump_payload_sanitizations", 0),
            ("total_reads_processed", traffic.Reads),
            ("total_writes_processed", traffic.Writes),
            ("io_threaded_reads_processed", 0),
            ("io_threaded_writes_processed", 0),
            ("io_threaded_total_prefetch_batches", 0),
            ("io_threaded_total_prefetch_entries", 0),
            ("client_query_buffer_limit_disconnections", clients.InputLimitDisconnects),
            ("client_output_buffer_limit_disconnections", clients.OutputLimitDisconnects),
            ("reply_buffer_shrinks", 0),
            ("reply_buffer_expands", 0),
            ("eventloop_cycles", iterations),
            ("eventloop_duration_sum", (long)busy.TotalMicroseconds),
            ("eventloop_duration_cmd_sum", meter.Statistics.Records.Sum(record => record.Nanoseconds) / 1000),
            ("instantaneous_eventloop_cycles_per_sec", (long)iterationsPerSecond),
            ("instantaneous_eventloop_duration_usec",
                (long)(iterationsPerSecond > 0 ? sampler.BusyTime.PerSecond / iterationsPerSecond : 0)),
            ("total_client_processing_events", traffic.Reads),
            ("avg_pipeline_length_sum", traffic.Requests),
            ("avg_pipeline_length_cnt", traffic.Reads),
            ("avg_pipeline_length", InfoText.Ratio(traffic.Requests, traffic.Reads)),
            ("slowlog_commands_count", slow.Count),
            ("slowlog_commands_time_ms_max", InfoText.Decimal(slow.Longest / 1000.0)),
            ("slowlog_commands_time_ms_sum", InfoText.Decimal(slow.Sum / 1000.0)),
            ("acl_access_denied_auth", users.Log.CountOf(AclReason.Auth)),
            ("acl_access_denied_cmd", users.Log.CountOf(AclReason.Command)),
            ("acl_access_denied_key", users.Log.CountOf(AclReason.Key)),
            ("acl_access_denied_channel", users.Log.CountOf(AclReason.Channel)),
            ("acl_access_denied_tls_cert", 0));
    }

    public static void WriteCommands(StringBuilder text, CommandStatistics statistics)
    {
        InfoText.Section(text, "Commandstats");
        foreach (CommandRecord record in statistics.Records)
        {
            long microseconds = record.Nanoseconds / 1000;
            double mean = record.Calls == 0 ? 0 : (double)microseconds / record.Calls;
            text.Append(CultureInfo.InvariantCulture,
                $"cmdstat_{record.Command.FullName}:calls={record.Calls},usec={microseconds},usec_per_call={mean:0.00}," +
                $"rejected_calls={record.Rejected},failed_calls={record.Failed}\r\n");
        }
    }

    public static void WriteErrors(StringBuilder text, CommandStatistics statistics)
    {
        InfoText.Section(text, "Errorstats");
        foreach ((string code, long count) in statistics.ErrorCodes)
        {
            text.Append(CultureInfo.InvariantCulture, $"errorstat_{InfoText.Sanitize(code)}:count={count}\r\n");
        }
    }

    public static void WriteLatencies(StringBuilder text, CommandStatistics statistics, IEnumerable<double> percentiles)
    {
        InfoText.Section(text, "Latencystats");
        foreach (CommandRecord record in statistics.Records)
        {
            if (record.Histogram is { } histogram)
            {
                IEnumerable<string> values = percentiles.Select(percentile =>
                    string.Create(
                        CultureInfo.InvariantCulture, $"p{percentile}={histogram.ValueAt(percentile) / 1000.0:0.000}"));
                text.Append(CultureInfo.InvariantCulture,
                    $"latency_percentiles_usec_{record.Command.FullName}:{string.Join(',', values)}\r\n");
            }
        }
    }
}
