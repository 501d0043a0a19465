namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// A command of the slow log as the page shows it: with its first key, and without values, because whoever may see the
/// metrics need not log in.
/// </summary>
/// <param name="Time">When it ended, Unix seconds.</param>
/// <param name="Microseconds">How long it took.</param>
/// <param name="Name">"sort", "config|set".</param>
/// <param name="Key">Its first key; empty where there is none.</param>
internal sealed record SlowCommand(long Time, long Microseconds, string Name, string Key)
{
    private const int Most = 10;

    /// <summary>
    /// The latest of these that clients of this node sent: each node has replicated writes and what scripts call in its
    /// slow log, too. What nodes ask each other is nobody's concern.
    /// </summary>
    public static IReadOnlyList<SlowCommand> LatestOf(IEnumerable<SlowLogEntry> entries, CommandTable table) =>
    [
        .. entries.Where(entry => entry.Address.Length > 0 && entry.Address != ScriptIdentity.Instance.Address)
            .Select(entry => Of(entry, table))
            .Where(command => !command.Name.StartsWith("raft.", StringComparison.Ordinal)).Take(Most),
    ];

    /// <summary>An entry of the slow log.</summary>
    private static SlowCommand Of(SlowLogEntry entry, CommandTable table)
    {
        using RespWriter frame = new();
        frame.ArrayHeader(entry.Arguments.Count);
        foreach (byte[] argument in entry.Arguments)
            frame.BulkString(argument);

        RequestParser parser = new() { IsAuthenticated = true };
        parser.Parse(frame.Written, out _);
        CommandArgs args = parser.Args(frame.Written);
        Command? command = table.Find(args[0]);
        if (command is { Subcommands.Count: > 0 } && args.Count > 1)
            command = table.FindSubcommand(command, args[1]) ?? command;

        List<KeyPosition> keys = [];
        bool hasKey = command is not null && KeyFinder.TryFind(command, args, keys) && keys.Count > 0;
        return new SlowCommand(entry.Time, entry.Microseconds, command?.FullName ?? "?",
            hasKey ? TextOf(args[keys[0].Position]) : "");
    }

    /// <summary>For people: what is no text, or cannot be seen, becomes a sign that stands for it.</summary>
    private static string TextOf(ReadOnlySpan<byte> key) => string.Concat(
        System.Text.Encoding.UTF8.GetString(key).Select(character => char.IsControl(character) ? '\uFFFD' : character));
}
