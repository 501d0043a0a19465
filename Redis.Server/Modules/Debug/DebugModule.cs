namespace Redis.Server.Modules.Debugging;

/// <summary>DEBUG and RAFT.DEBUG.</summary>
internal sealed class DebugModule : ServerModule
{
    public override IEnumerable<Command> Commands => [.. RaftDebugCommands.Rows, .. DebugCommands.Rows];

    public override void AddOptions(ServerOptions options) => _ = options.Debug;
}

internal sealed class DebugOptions(OptionTable table)
{
    private readonly EnumOption<CommandAccess> _access = table
        .BeginBefore("enable-protected-configs", OptionSection.Security)
        .Add(new EnumOption<CommandAccess>("enable-debug-command", CommandAccess.No, EnumNames.CommandAccesses,
            OptionFlags.Immutable, "Who may use DEBUG."));

    public CommandAccess Access => _access.Value;
}

internal static class DebugParts
{
    extension(ServerOptions options)
    {
        public DebugOptions Debug => options.Parts.Get(static own => new DebugOptions(own.Table));
    }
}
