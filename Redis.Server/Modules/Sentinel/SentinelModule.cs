namespace Redis.Server.Modules.Sentinel;

/// <summary>Answers clients that find their master through a Redis Sentinel.</summary>
internal sealed class SentinelModule : ServerModule
{
    public override IEnumerable<Command> Commands => SentinelCommands.Rows;
}
