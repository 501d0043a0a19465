namespace Redis.Server.Modules.Sentinel;

/// <summary>Serves clients that discover their master through Redis Sentinel.</summary>
internal sealed class SentinelModule : ServerModule
{
    public override IEnumerable<Command> Commands => SentinelCommands.Rows;

    public override void AddOptions(ServerOptions options)
    {
        _ = options.Sentinel;
        options.Table.Constraints =
        [
            .. options.Table.Constraints,
            OptionConstraints.DistinctPorts(options.Table, "port", "sentinel-port"),
            OptionConstraints.DistinctPorts(options.Table, "tls-port", "sentinel-port"),
        ];
    }

    public override IModuleService Attach(ClientServices services) => new SentinelService(services);
}

internal static class SentinelParts
{
    extension(ServerOptions options)
    {
        public SentinelOptions Sentinel => options.Parts.Get(static own => new SentinelOptions(own.Table));
    }

    extension(ClientServices services)
    {
        public SentinelView Sentinel => services.Parts.Get(static own =>
            new SentinelView(own.Host.Consensus, own.Host.Mesh, own.Host.Self, own.Options, own.Channels));
    }
}
