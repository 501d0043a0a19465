using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// The result of an ACL check: allowed (the default value), or the reason for the denial and the position of the
/// offending argument.
/// </summary>
internal readonly record struct AclDenial(AclReason Reason, int Position)
{
    public bool IsDenied => Reason != AclReason.None;

    /// <summary>
    /// The error reply for a denied client request, without the leading dash. It reveals no key or channel name.
    /// </summary>
    public string Reply(string user, Command command) => "NOPERM " + Explain(user, command);

    /// <summary>The reply in EXEC's array when the rules changed since the command was queued.</summary>
    public string ReplyInExec() =>
        "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
        "This command is no longer allowed for the following reason: " + Reason switch
        {
            AclReason.Key => "no permission to touch the specified keys",
            AclReason.Channel => "no permission to access one of the channels used as arguments to the command",
            _ => "no permission to execute the command or subcommand",
        };

    /// <summary>The error for a denied command inside a script, without the error code.</summary>
    public string ReplyInScript(string user, Command command) => "ACL failure in script: " + Explain(user, command);

    /// <summary>
    /// The script error as worded by release 0.1.0 and Redis 7.0, which does not include the user name.
    /// </summary>
    public string LegacyReplyInScript() => "The user executing the script " + Reason switch
    {
        AclReason.Key => "can't access at least one of the keys mentioned in the command arguments",
        AclReason.Channel => "can't publish to the channel mentioned in the command",
        _ => "can't run this command or subcommand",
    };

    public string DryRun(string user, Command command, CommandArgs args) => Reason switch
    {
        AclReason.Key => $"User {user} has no permissions to access the '{AclText.Decode(args[Position])}' key",
        AclReason.Channel => $"User {user} has no permissions to access the '{AclText.Decode(args[Position])}' channel",
        _ => CommandDeniedText(user, command),
    };

    private string Explain(string user, Command command) => Reason switch
    {
        AclReason.Key => "No permissions to access a key",
        AclReason.Channel => "No permissions to access a channel",
        _ => CommandDeniedText(user, command),
    };

    private static string CommandDeniedText(string user, Command command) =>
        $"User {user} has no permissions to run the '{command.FullName}' command";

    /// <summary>The "object" field of the ACL LOG entry: the denied command, key or channel.</summary>
    public string Object(Command command, CommandArgs args) =>
        Reason == AclReason.Command ? command.FullName : AclText.Decode(args[Position]);
}
