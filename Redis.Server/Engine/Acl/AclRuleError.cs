namespace Redis.Server.Engine.Acl;

internal enum AclRuleError
{
    None,
    UnknownCommand,
    Syntax,
    KeysAfterAll,
    ChannelsAfterAll,
    NoSuchPassword,
    BadHash,
    FirstArgumentOfSubcommand,
    Databases,
}

internal static class AclRuleErrorText
{
    /// <summary>The error message, worded as in Redis.</summary>
    public static string Text(this AclRuleError error) => error switch
    {
        AclRuleError.UnknownCommand => "Unknown command or category name in ACL",
        AclRuleError.Syntax => "Syntax error",
        AclRuleError.KeysAfterAll =>
            "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns",
        AclRuleError.ChannelsAfterAll =>
            "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels",
        AclRuleError.NoSuchPassword => "The password you are trying to remove from the user does not exist",
        AclRuleError.BadHash =>
            "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
        AclRuleError.FirstArgumentOfSubcommand => "Allowing first-arg of a subcommand is not supported",
        AclRuleError.Databases =>
            "Permissions for single databases are not supported. Restrict the user by key patterns",
        _ => "",
    };
}
