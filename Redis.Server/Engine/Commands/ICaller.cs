namespace Redis.Server.Engine.Commands;

/// <summary>
/// The ACL user on whose behalf a command runs. Needed where permissions cannot be checked from the arguments alone: a
/// script calls other commands, and SORT with BY or GET reads keys that it does not name.
/// </summary>
internal interface ICaller
{
    /// <summary>A hash of the user name, identical on every node.</summary>
    ulong NameHash { get; }

    /// <summary>What rename-command has done at the caller's node; null for nothing.</summary>
    CommandNames? Names { get; }

    /// <summary>Whether the user may run the command with these arguments.</summary>
    bool CanRun(Command command, CommandArgs args);

    /// <summary>Whether the user may run the command and read every key.</summary>
    bool CanReadAnyKey(Command command, CommandArgs args);

    /// <summary>
    /// Checks a command called by a script. Returns null if it is allowed, or else the error for the script.
    /// </summary>
    string? CheckScriptCall(Command command, CommandArgs args);
}

/// <summary>
/// Why the ACL denied a request. If several selectors deny it, the reason with the highest value is reported, because
/// the selector with that reason came closest to allowing the request.
/// </summary>
internal enum AclReason
{
    None = 0,
    Command = 1,
    Key = 2,
    Auth = 3,
    Channel = 4,
}

internal enum AclContext
{
    TopLevel,
    Multi,
    Lua,
}
