using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Scripting;

/// <summary>Decides whether a script call is known to be read-only and so needs no log entry. Thread-safe.</summary>
internal delegate bool ScriptReadPredicate(Scripts scripts, CommandArgs args);

/// <summary>
/// A command that runs a script, such as EVAL or FCALL. Its syntax is <c>name script numkeys [key ...] [arg ...]</c>,
/// hence the arity -3 and the key count at position 2. A call goes through the log unless it is known to be read-only,
/// in one of two ways:
/// <list type="bullet">
/// <item>Declared (<c>isDeclaredRead</c>): by an _RO command, or by the no-writes flag of a loaded script.</item>
/// <item>Inferred (<c>IsInferredRead</c>): the script's source shows that it calls only read commands.</item>
/// </list>
/// </summary>
internal sealed class ScriptCommand(string name, CommandFlags flags, CommandHandler handler,
    ScriptReadPredicate isDeclaredRead, KeyFlags keys)
    : Command(name, -3, CommonFlags | flags, AclCategories.Scripting, handler, Commands.Keys.Counted(2, keys))
{
    private const CommandFlags CommonFlags = CommandFlags.NoScript | CommandFlags.SkipMonitor |
        CommandFlags.NoMandatoryKeys | CommandFlags.Stale | CommandFlags.MovableKeys;

    /// <summary>True, because the commands that the script calls are checked against the user's ACL rules.</summary>
    public override bool NeedsCallerRights => true;

    /// <summary>
    /// Recognizes a call that is read-only according to static analysis, although it is not declared so.
    /// </summary>
    public ScriptReadPredicate IsInferredRead { get; init; } = static (_, _) => false;

    /// <summary>
    /// Whether <see cref="IsRead"/> depends on state that later log entries can replace, such as a function's flags. A
    /// lagging node may then misclassify a writing call as a read. To detect that, the node checks again once it has
    /// applied the log up to the read index.
    /// </summary>
    public bool IsReadStateDependent { get; init; }

    /// <summary>
    /// Whether this call may run during CLIENT PAUSE WRITE, which requires that it is declared read-only. That includes
    /// the first EVAL of a script with "#!lua flags=no-writes", although IsRead is false for it: that call needs a log
    /// entry, so that every replica caches the script.
    /// </summary>
    public bool RunsDuringWritePause(Scripts scripts, CommandArgs args) =>
        isDeclaredRead(scripts, args) || (Has(CommandTraits.TakesScriptSource) && DeclaresNoWrites(args[1]));

    /// <summary>Whether this call can run as a read, without a log entry.</summary>
    public bool IsRead(Scripts scripts, CommandArgs args) =>
        isDeclaredRead(scripts, args) || IsInferredRead(scripts, args);

    private static bool DeclaresNoWrites(ReadOnlySpan<byte> source) =>
        ScriptHeader.TryRead(source, out ScriptHeader header, out _) && (header.Flags & ScriptFlags.NoWrites) != 0;
}
