namespace Redis.Server.Modules.Monitoring;

/// <summary>The module that serves Prometheus metrics and the cluster's status web page.</summary>
internal sealed class MonitoringModule : ServerModule
{
    // The first access to the property creates and registers the options.
    public override void AddOptions(ServerOptions options) => _ = options.Monitoring;

    public override IModuleService Attach(ModuleContext node) => new MonitoringService(node);
}

internal static class MonitoringParts
{
    extension(ServerOptions options)
    {
        public MonitoringOptions Monitoring => options.Parts.Get(static owner => new MonitoringOptions(owner.Table));
    }
}
