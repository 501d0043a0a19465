using System.Text;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Statistics;

/// <summary>A command in the slow log.</summary>
/// <param name="Id">A unique, increasing number.</param>
/// <param name="Time">When the command finished, in Unix seconds.</param>
/// <param name="Microseconds">Its duration.</param>
/// <param name="Arguments">Its arguments, truncated.</param>
/// <param name="Address">The client's host:port; empty for an entry that another node proposed.</param>
/// <param name="Name">The client's name.</param>
internal sealed record SlowLogEntry(long Id, long Time, long Microseconds, IReadOnlyList<byte[]> Arguments,
    string Address, string Name);

/// <summary>SLOWLOG: the latest commands that ran longer than slowlog-log-slower-than. Apply thread only.</summary>
internal sealed class SlowLog(DiagnosticsSection options, SecretArguments secrets)
{
    private readonly LinkedList<SlowLogEntry> _entries = new();
    private long _nextId;

    public int Count => _entries.Count;

    /// <summary>Totals since startup or CONFIG RESETSTAT. Times are in microseconds.</summary>
    public (long Count, long Longest, long Sum) Statistics { get; set; }

    /// <summary>Newest first.</summary>
    public IEnumerable<SlowLogEntry> Entries => _entries;

    public void Add(Command command, CommandArgs args, long microseconds, IClientIdentity? client)
    {
        long now = Platform.UtcNow.ToUnixTimeSeconds();
        Statistics = (Statistics.Count + 1, Math.Max(Statistics.Longest, microseconds), Statistics.Sum + microseconds);

        // The slow log shows a command's name as the client spelled it. If the name is not in args, its case is guessed
        // from the client's last MULTI or EXEC.
        bool prefersLowerCase = client is { SentLowerCaseMultiExec: true };
        IReadOnlyList<byte[]> words;
        if (command.Form is { } form)
        {
            // This is an internal command, whose Form gives the client command to show instead. An entry that another
            // node proposed has no client here, and is shown in lower case.
            words =
            [
                .. NamesOf(form.ClientCommand, prefersLowerCase || client is null),
                .. args.Count > 0 ? form.Arguments(args) : [], // a relayed request arrives without arguments
            ];
        }
        else
        {
            // Normally args includes the name. For MULTI and DISCARD it is empty, so the name is supplied.
            words = args.Count > 0 ? Shorten(command, args) : [command.FullNameIn(prefersLowerCase)];
        }

        _entries.AddFirst(
            new SlowLogEntry(_nextId++, now, microseconds, words, client?.Address ?? "", client?.Name ?? ""));
        while (_entries.Count > options.SlowLogMaxLength)
            _entries.RemoveLast();
    }

    public void Clear() => _entries.Clear();

    /// <summary>Splits a full name such as "config|set" into its words.</summary>
    private static IEnumerable<byte[]> NamesOf(Command command, bool isLowerCase) =>
        Encoding.ASCII.GetString(command.FullNameIn(isLowerCase)).Split('|').Select(Encoding.ASCII.GetBytes);

    private List<byte[]> Shorten(Command command, CommandArgs args)
    {
        List<byte[]> shortened = [];
        int shown = args.Count > options.SlowLogMaxArguments ? options.SlowLogMaxArguments - 1 : args.Count;
        int longest = options.SlowLogMaxArgumentLength;
        for (int i = 0; i < shown; i++)
            shortened.Add(secrets.IsSecret(command, args, i) ? SecretArguments.Placeholder : Shorten(args[i], longest));

        if (shown < args.Count)
            shortened.Add(Encoding.ASCII.GetBytes($"... ({args.Count - shown} more arguments)"));

        return shortened;
    }

    private static byte[] Shorten(ReadOnlySpan<byte> argument, int longest) => argument.Length <= longest
        ? argument.ToArray()
        : [.. argument[..longest],
            .. Encoding.ASCII.GetBytes($"... ({argument.Length - longest} more bytes)")];
}
