namespace Redis.Server.Frontend.Configuration;

/// <summary>The options for passwords, ACL users and access to dangerous commands.</summary>
internal sealed class SecuritySection(OptionTable table)
{
    private readonly TextOption _requirePass = table.BeginSection(OptionSection.Security).Add(new TextOption(
        "requirepass", "", OptionFlags.Sensitive, "Password of the default user; empty: none is needed."));

    public string RequirePass => _requirePass.Value;

    private readonly TextOption _aclFile = table.Add(new TextOption(
        "aclfile", "", OptionFlags.Immutable, "File with the users of ACL LOAD and ACL SAVE.", accepts: "path"));

    /// <summary>The path of the ACL file, relative to the data directory; empty if there is none.</summary>
    public string AclFile => _aclFile.Value;

    private readonly IntegerOption _aclLogMaxLength = table.Add(new IntegerOption(
        "acllog-max-len", 128, 0, long.MaxValue, "entries", OptionFlags.None, "Maximum number of entries in ACL LOG."));

    public long AclLogMaxLength => _aclLogMaxLength.Value;

    private readonly ChoiceOption _aclPubSubDefault = table.Add(new ChoiceOption(
        "acl-pubsub-default", "resetchannels", ["allchannels", "resetchannels"], OptionFlags.Group,
        "Channels a new user may use."));

    public bool NewUsersSeeAllChannels => _aclPubSubDefault.Value == "allchannels";

    private readonly EnumOption<CommandAccess> _protectedConfigs = table.Add(new EnumOption<CommandAccess>(
        "enable-protected-configs", CommandAccess.No, EnumNames.CommandAccesses, OptionFlags.Immutable,
        "Who may CONFIG SET protected options (backup-to)."));

    public CommandAccess ProtectedConfigs => _protectedConfigs.Value;

    private readonly YesNoOption _scriptOriginalNames = table.Add(new YesNoOption(
        "script-original-names", false, OptionFlags.NotInRedis,
        "Scripts of this node's clients may also call a renamed command by its original name, as before 0.15.0."));

    public bool ScriptsKeepOriginalNames => _scriptOriginalNames.Value;

    /// <summary>The user directives, each with a user name and ACL rules.</summary>
    public List<Directive> Users { get; } = [];

    /// <summary>
    /// The rename-command directives, each with a command and its new name. An empty name disables the command.
    /// </summary>
    public List<Directive> RenamedCommands { get; } = [];
}
