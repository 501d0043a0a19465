using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Scripting;

/// <summary>Whether a call needs no log entry, because the script is known to write nothing. Any thread.</summary>
internal delegate bool ScriptIsRead(Scripts scripts, CommandArgs args);

/// <summary>A command that runs a script. Whether it goes through the log is decided for each call.</summary>
internal sealed class ScriptCommand(string name, CommandFlags flags, CommandHandler handler, ScriptIsRead isRead,
    KeyFlags keys)
    : Command(name, -3, Runs | flags, AclCategories.Scripting, handler, Data.Keys.Counted(2, keys))
{
    private const CommandFlags Runs = CommandFlags.NoScript | CommandFlags.SkipMonitor | CommandFlags.NoMandatoryKeys |
        CommandFlags.Stale | CommandFlags.MovableKeys;

    public override bool AsksForRights => true;

    /// <summary>Which calls are reads although nobody has said so, because the script's text shows it.</summary>
    public ScriptIsRead IsReadByText { get; init; } = static (_, _) => false;

    /// <summary>
    /// Whether <see cref="IsRead"/> depends on state that entries replace. A node that lags may then take a write for a
    /// read, which it finds out at the read index.
    /// </summary>
    public bool IsReadByState { get; init; }

    /// <summary>Whether the command or the script's header says that this call writes nothing.</summary>
    public bool WritesNothing(Scripts scripts, CommandArgs args) =>
        isRead(scripts, args)
            || (Has(CommandTraits.NamesScript) && ScriptHeader.TryRead(args[1], out ScriptHeader header, out _)
                && (header.Flags & ScriptFlags.NoWrites) != 0);

    /// <summary>Whether this call is a read.</summary>
    public bool IsRead(Scripts scripts, CommandArgs args) =>
        isRead(scripts, args) || IsReadByText(scripts, args);
}
