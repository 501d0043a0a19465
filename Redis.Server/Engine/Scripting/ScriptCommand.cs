namespace Redis.Server.Engine.Scripting;

/// <summary>Decides whether a script call is known to be read-only and so needs no log entry. Thread-safe.</summary>
internal delegate bool ScriptReadPredicate(Scripts scripts, CommandArgs args);

/// <summary>A command that runs a script. Whether it goes through the log is decided for each call.</summary>
internal sealed class ScriptCommand(string name, CommandFlags flags, CommandHandler handler, ScriptReadPredicate isRead,
    KeyFlags keys)
    : Command(name, -3, CommonFlags | flags, AclCategories.Scripting, handler, Engine.Keys.Counted(2, keys))
{
    private const CommandFlags CommonFlags = CommandFlags.NoScript | CommandFlags.SkipMonitor |
        CommandFlags.NoMandatoryKeys | CommandFlags.Stale | CommandFlags.MovableKeys;

    public override bool NeedsCallerRights => true;

    /// <summary>Recognizes calls that are not declared read-only but that static analysis shows to be reads.</summary>
    public ScriptReadPredicate IsInferredRead { get; init; } = static (_, _) => false;

    /// <summary>
    /// Whether <see cref="IsRead"/> depends on state that later log entries can replace, such as a function's flags. A
    /// lagging node may then take a call that writes for a read. The node detects the mistake by checking again once it
    /// has applied the log up to the read index.
    /// </summary>
    public bool IsReadStateDependent { get; init; }

    /// <summary>Whether the command or the script's shebang flags declare this call read-only.</summary>
    public bool IsDeclaredReadOnly(Scripts scripts, CommandArgs args) =>
        isRead(scripts, args)
            || (Has(CommandTraits.TakesScriptSource) && ScriptHeader.TryRead(args[1], out ScriptHeader header, out _)
                && (header.Flags & ScriptFlags.NoWrites) != 0);

    /// <summary>Whether this call can run as a read, without a log entry.</summary>
    public bool IsRead(Scripts scripts, CommandArgs args) =>
        isRead(scripts, args) || IsInferredRead(scripts, args);
}
