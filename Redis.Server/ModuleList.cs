namespace Redis.Server;

/// <summary>The modules of this build. No other code outside a module's folder refers to that module.</summary>
internal static class ModuleList
{
    public static IReadOnlyList<ServerModule> All { get; } =
    [
        new Modules.RedisReplication.RedisReplicationModule(),
        new Modules.Sharding.ShardingModule(),
        new Modules.Backups.BackupsModule(),
        new Modules.Monitoring.MonitoringModule(),
        new Modules.Sentinel.SentinelModule(),
        new Modules.Debugging.DebugModule(),
    ];
}
