namespace Redis.Server.Modules.Monitoring;

/// <summary>Prometheus metrics and the cluster page.</summary>
internal sealed class MonitoringModule : ServerModule
{
    public override IEnumerable<Command> Commands => [];
}
