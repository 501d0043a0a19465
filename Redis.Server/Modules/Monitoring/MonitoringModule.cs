namespace Redis.Server.Modules.Monitoring;

/// <summary>Prometheus metrics and the cluster page.</summary>
internal sealed class MonitoringModule : ServerModule
{
    public override void AddOptions(ServerOptions options) => _ = options.Monitoring;

    public override IModuleService Attach(ClientServices services) => new MonitoringService(services);
}

internal static class MonitoringParts
{
    extension(ServerOptions options)
    {
        public MonitoringOptions Monitoring => options.Parts.Get(static own => new MonitoringOptions(own.Table));
    }
}
