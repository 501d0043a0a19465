namespace Redis.Server.Engine.Acl;

/// <summary>What a user may do with the keys that match a pattern.</summary>
[Flags]
internal enum KeyPermissions
{
    None = 0,
    Read = 1 << 0,
    Write = 1 << 1,
    All = Read | Write,
}

/// <summary>An ACL key pattern: ~pattern, %R~pattern or %W~pattern.</summary>
/// <param name="Glob">The glob-style pattern.</param>
/// <param name="Permissions">The access granted to matching keys.</param>
internal sealed record KeyPattern(byte[] Glob, KeyPermissions Permissions)
{
    /// <summary>
    /// Grants the same access as ~*. Redis rejects further key patterns after ~*, but accepts them after this form.
    /// </summary>
    public const string ReadWriteAll = "%RW~*";

    /// <summary>
    /// The rule to persist. It avoids ~*, which would be parsed as allkeys instead of as this pattern.
    /// </summary>
    public string StoredRule => Rule is "~*" ? ReadWriteAll : Rule;

    public string Rule => Permissions switch
    {
        KeyPermissions.Read => "%R~",
        KeyPermissions.Write => "%W~",
        _ => "~",
    } + AclText.Decode(Glob);
}
