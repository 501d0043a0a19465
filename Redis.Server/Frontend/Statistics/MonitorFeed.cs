using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// MONITOR: streams the commands of this node's clients to the monitoring clients. Apply thread only.
/// </summary>
internal sealed class MonitorFeed(SecretArguments secrets) : IScriptCallObserver
{
    private readonly HashSet<ISubscriber> _monitors = [];

    /// <summary>A reused buffer for the current line.</summary>
    private RespWriter Line { get; } = new();

    public int Count => _monitors.Count;

    public void Add(ISubscriber monitor) => _monitors.Add(monitor);

    public void Remove(ISubscriber monitor) => _monitors.Remove(monitor);

    /// <summary>Shows an executed command, unless it is an administrative one.</summary>
    public void Show(Command command, CommandArgs args, IClientIdentity client) =>
        Show(command, args, client.Database, client.Address, client.SentLowerCaseMultiExec);

    /// <summary>Shows a script when it starts, so that its line precedes the commands that the script calls.</summary>
    public void ShowScript(Command command, CommandArgs args, IClientIdentity client) =>
        Write(command, args, client.Database, client.Address, isLowerCase: false);

    public void OnCalled(Command command, CommandArgs args, int database) =>
        Show(command, args, database, "lua", isLowerCase: false);

    private void Show(Command command, CommandArgs args, int database, string address, bool isLowerCase)
    {
        if ((command.Flags & (CommandFlags.Admin | CommandFlags.SkipMonitor)) == 0)
            Write(command, args, database, address, isLowerCase);
    }

    private void Write(Command command, CommandArgs args, int database, string address, bool isLowerCase)
    {
        long microseconds = (Platform.UtcNow - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        Line.Clear();
        Line.Raw(System.Text.Encoding.Latin1.GetBytes($"+{microseconds / 1_000_000}.{microseconds % 1_000_000:000000} [{database} {address}]"));
        if (args.Count == 0)
        {
            // The network thread does not pass on the arguments of EXEC and MULTI, so only the command is known.
            // isLowerCase says whether the client wrote its name in lower case.
            Quote(command.FullNameIn(isLowerCase));
        }

        for (int i = 0; i < args.Count; i++)
            Quote(secrets.IsSecret(command, args, i) ? "(redacted)"u8 : args[i]);

        Line.Raw("\r\n"u8);
        foreach (ISubscriber monitor in _monitors)
            monitor.Push(Line.Written);
    }

    /// <summary>Quotes an argument as Redis's sdscatrepr does, escaping unprintable bytes.</summary>
    private void Quote(ReadOnlySpan<byte> argument)
    {
        Line.Raw(" \""u8);
        Span<byte> hex = stackalloc byte[4];
        for (int i = 0; i < argument.Length; i++)
        {
            byte b = argument[i];
            switch (b)
            {
                case (byte)'\\' or (byte)'"':
                    Line.Raw("\\"u8);
                    Line.Raw(argument.Slice(i, 1));
                    break;
                case (byte)'\n':
                    Line.Raw("\\n"u8);
                    break;
                case (byte)'\r':
                    Line.Raw("\\r"u8);
                    break;
                case (byte)'\t':
                    Line.Raw("\\t"u8);
                    break;
                case (byte)'\a':
                    Line.Raw("\\a"u8);
                    break;
                case (byte)'\b':
                    Line.Raw("\\b"u8);
                    break;
                case >= (byte)' ' and <= (byte)'~':
                    Line.Raw(argument.Slice(i, 1));
                    break;
                default:
                    hex[0] = (byte)'\\';
                    hex[1] = (byte)'x';
                    hex[2] = (byte)"0123456789abcdef"[b >> 4];
                    hex[3] = (byte)"0123456789abcdef"[b & 15];
                    Line.Raw(hex);
                    break;
            }
        }

        Line.Raw("\""u8);
    }
}
