namespace Redis.Server.Security;

/// <summary>What a user may do with the keys that match a pattern.</summary>
[Flags]
internal enum KeyPermissions
{
    None = 0,
    Read = 1 << 0,
    Write = 1 << 1,
    All = Read | Write,
}

/// <summary>~pattern, %R~pattern, %W~pattern.</summary>
/// <param name="Glob">The pattern's bytes.</param>
/// <param name="Permissions">What it allows.</param>
internal sealed record KeyPattern(byte[] Glob, KeyPermissions Permissions)
{
    /// <summary>Allows what ~* does, but is a pattern among others.</summary>
    public const string ReadWriteAll = "%RW~*";

    /// <summary>The rule that gives exactly this pattern when it is read again.</summary>
    public string StoredRule => Rule is "~*" ? ReadWriteAll : Rule;

    /// <summary>The pattern as an ACL rule.</summary>
    public string Rule => Permissions switch
    {
        KeyPermissions.Read => "%R~",
        KeyPermissions.Write => "%W~",
        _ => "~",
    } + AclText.Of(Glob);
}
