namespace Redis.Server.Modules.Debugging;

/// <summary>The server module that adds the commands DEBUG and RAFT.DEBUG, and their option.</summary>
internal sealed class DebugModule : ServerModule
{
    public override IEnumerable<Command> Commands => [.. RaftDebugCommands.Rows, .. DebugCommands.Rows];

    // The first access to options.Debug creates DebugOptions, which registers the option.
    public override void AddOptions(ServerOptions options) => _ = options.Debug;

    public override IModuleService? Attach(ModuleContext node)
    {
        node.Hooks.CommandFamilies.Add(new DebugCommands(node));
        node.Hooks.CommandFamilies.Add(new RaftDebugCommands(node.Options, node.Commands, node.Engine.Databases,
            node.Group, node.Proposer, node.Control, node.Membership));
        return null;
    }
}

/// <summary>The option enable-debug-command.</summary>
internal sealed class DebugOptions(OptionTable table)
{
    private readonly EnumOption<CommandAccess> _access = table
        .BeginBefore("enable-protected-configs", OptionSection.Security)
        .Add(new EnumOption<CommandAccess>("enable-debug-command", CommandAccess.No, EnumNames.CommandAccesses,
            OptionFlags.Immutable, "Who may use DEBUG."));

    public CommandAccess Access => _access.Value;
}

/// <summary>Adds the property <c>Debug</c> to <see cref="ServerOptions"/>.</summary>
internal static class DebugParts
{
    extension(ServerOptions options)
    {
        public DebugOptions Debug => options.Parts.Get(static own => new DebugOptions(own.Table));
    }
}
