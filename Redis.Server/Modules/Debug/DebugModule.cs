namespace Redis.Server.Modules.Debugging;

/// <summary>DEBUG and RAFT.DEBUG.</summary>
internal sealed class DebugModule : ServerModule
{
    public override IEnumerable<Command> Commands => [.. RaftDebugCommands.Rows, .. DebugCommands.Rows];
}
