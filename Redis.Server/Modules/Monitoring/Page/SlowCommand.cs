using System.Text;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// A slow log entry as the server's built-in web page shows it. It omits all keys and values, because the page
/// requires no login.
/// </summary>
/// <param name="Time">When the command finished, in Unix seconds.</param>
/// <param name="Microseconds">Its duration.</param>
/// <param name="Name">Its full name, such as "sort" or "config|set".</param>
internal sealed record SlowCommand(long Time, long Microseconds, string Name)
{
    private const int MaxCount = 10;

    /// <summary>
    /// Selects the latest commands of this node's own clients. Replicated writes of other nodes' clients have no
    /// address, and are skipped because every node would report them. So are commands that a script has called,
    /// and those with which nodes and tools poll: RAFT.*, AUTH and INFO raft.
    /// </summary>
    public static IReadOnlyList<SlowCommand> LatestOf(IEnumerable<SlowLogEntry> entries, CommandTable table) =>
    [
        .. entries.Where(entry => entry.Address.Length > 0 && entry.Address != ScriptIdentity.Instance.Address)
            .Where(entry => !IsInfoRaft(entry))
            .Select(entry => Of(entry, table))
            .Where(command => command.Name != "auth" && !command.Name.StartsWith("raft.", StringComparison.Ordinal))
            .Take(MaxCount),
    ];

    private static bool IsInfoRaft(SlowLogEntry entry) => entry.Arguments is [var name, var section]
        && Ascii.EqualsIgnoreCase(name, "info"u8) && Ascii.EqualsIgnoreCase(section, "raft"u8);

    private static SlowCommand Of(SlowLogEntry entry, CommandTable table)
    {
        Command? command = table.Find(entry.Arguments[0]);
        if (command is { Subcommands.Count: > 0 } && entry.Arguments.Count > 1)
            command = table.FindSubcommand(command, entry.Arguments[1]) ?? command;

        return new SlowCommand(entry.Time, entry.Microseconds, command?.FullName ?? "?");
    }
}
