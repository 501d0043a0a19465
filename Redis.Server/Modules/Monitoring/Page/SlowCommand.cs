namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// A slow log entry as the server's built-in web page shows it. It omits all values, because the page requires no
/// login.
/// </summary>
/// <param name="Time">When the command finished, in Unix seconds.</param>
/// <param name="Microseconds">Its duration.</param>
/// <param name="Name">Its full name, such as "sort" or "config|set".</param>
/// <param name="Key">Its first key; empty if it has none.</param>
internal sealed record SlowCommand(long Time, long Microseconds, string Name, string Key)
{
    private const int MaxCount = 10;

    /// <summary>
    /// Selects the latest commands of this node's own clients. Replicated writes of other nodes' clients have no
    /// address, and are skipped because every node would report them. RAFT.* commands are skipped too, and so are
    /// commands that a script has called.
    /// </summary>
    public static IReadOnlyList<SlowCommand> LatestOf(IEnumerable<SlowLogEntry> entries, CommandTable table) =>
    [
        .. entries.Where(entry => entry.Address.Length > 0 && entry.Address != ScriptIdentity.Instance.Address)
            .Select(entry => Of(entry, table))
            .Where(command => !command.Name.StartsWith("raft.", StringComparison.Ordinal)).Take(MaxCount),
    ];

    private static SlowCommand Of(SlowLogEntry entry, CommandTable table)
    {
        // Finding the key needs CommandArgs, so encode the arguments as a request and parse it.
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

    /// <summary>Decodes a key for display. Invalid UTF-8 and control characters become U+FFFD.</summary>
    private static string TextOf(ReadOnlySpan<byte> key) => string.Concat(
        System.Text.Encoding.UTF8.GetString(key).Select(character => char.IsControl(character) ? '\uFFFD' : character));
}
