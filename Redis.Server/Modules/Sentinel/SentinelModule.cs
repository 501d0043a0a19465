namespace Redis.Server.Modules.Sentinel;

/// <summary>Serves clients that discover their master through Redis Sentinel.</summary>
internal sealed class SentinelModule : ServerModule
{
    public override IEnumerable<Command> Commands => SentinelCommands.Rows;

    public override void AddOptions(ServerOptions options)
    {
        _ = options.Sentinel; // the first access creates the options and adds them to the table
        options.Table.Constraints =
        [
            .. options.Table.Constraints,
            OptionConstraints.DistinctPorts(options.Table, "port", "sentinel-port"),
            OptionConstraints.DistinctPorts(options.Table, "tls-port", "sentinel-port"),
        ];
    }

    public override IModuleService Attach(ModuleContext node) => new SentinelService(node);
}

/// <summary>Gives access to this module's per-node objects, which are created on first use.</summary>
internal static class SentinelParts
{
    extension(ServerOptions options)
    {
        public SentinelOptions Sentinel => options.Parts.Get(static owner => new SentinelOptions(owner.Table));
    }
}
