using System.Globalization;
using System.Text;
using Raft.Core;

namespace Redis.Server.Tools.Log;

/// <summary>
/// For the tools that print the Raft log: describes each entry in one line, and applies the operator's filters.
/// </summary>
/// <param name="command">Selects entries with this command; empty for any.</param>
/// <param name="text">Selects commands with an argument that contains this, ignoring ASCII case; empty for any.</param>
internal sealed class EntryText(string command, byte[] text)
{
    private const int MaxCommands = 8;
    private const int MaxArguments = 6;
    private const int MaxArgumentLength = 48;

    private readonly byte[] _pattern = [.. text.Select(Lower)];
    private RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private byte[] _lowered = [];

    public bool IsSearch => command.Length > 0 || text.Length > 0;

    /// <summary>A command whose entries are left out, unless the operator selects it by name.</summary>
    public string? HiddenCommand { get; set; }

    /// <summary>How many entries were described.</summary>
    public int Matches { get; private set; }

    /// <summary>
    /// The entry's line; null if it does not match. Of a transaction or pipeline, only the matching commands are shown.
    /// </summary>
    public string? Describe(ReadOnlySpan<byte> payload)
    {
        string? line;
        try
        {
            // Strip the headers (proposal id, database, user, …) that precede the client's request.
            line = DescribeRequests(ProposalIdPayload.Header.Unwrap(payload));
        }
        catch (Exception exception) when (exception is InvalidDataException or FormatException or ArgumentException
            or IndexOutOfRangeException)
        {
            line = IsSearch ? null : "(unknown)"; // written by a later release, or by another program
        }

        if (line is not null)
            Matches++;

        return line;
    }

    private static byte Lower(byte value) => char.IsAsciiLetterUpper((char)value) ? (byte)(value | 0x20) : value;

    private static string KindOf(byte kind) => kind switch
    {
        EntryPayload.Tick => "(clock tick)",
        EntryPayload.Unblock or EntryPayload.Claim or EntryPayload.SessionEnded => "(blocked clients)",
        EntryPayload.Eviction => "(eviction)",
        EntryPayload.Options or EntryPayload.GroupOptions or EntryPayload.OptionChanges
            or EntryPayload.MemberMemory => "(options)",
        EntryPayload.MemberPasswords => "(configured passwords)",
        EntryPayload.MemberLines or EntryPayload.MemberFiles => "(configured users)",
        EntryPayload.Pause => "(client pause)",
        EntryPayload.ScriptAnswer => "(answer to a script)",
        EntryPayload.Subscribers => "(subscribers)",
        EntryPayload.Version => "(group version)",
        EntryPayload.Source => "(replication from a Redis)",
        EntryPayload.Feed => "(replication to replicas)",
        EntryPayload.Shards => "(shard groups)",
        _ => "(unknown)",
    };

    private static string SkipOf(ReadOnlySpan<byte> payload) =>
        EntryHolds.SkipOf(new LogEntry(default, EntryType.Application, 0, payload.ToArray()), EntryPayload.Skip) switch
        {
            null => "(unknown)",
            { Ordinal: EntryPart.Whole } part => $"(skip entry {part.Index})",
            var part => $"(skip request {part.Ordinal + 1} of entry {part.Index})",
        };

    /// <summary>
    /// Quotes an argument as redis-cli does, so that a client's control characters never reach the terminal.
    /// </summary>
    private static string Quote(ReadOnlySpan<byte> word)
    {
        ReadOnlySpan<byte> shown = word[..Math.Min(word.Length, MaxArgumentLength)];
        StringBuilder quoted = new();
        foreach (byte value in shown)
        {
            if (value is < 0x20 or > 0x7e)
                quoted.Append(CultureInfo.InvariantCulture, $"\\x{value:x2}");
            else
                quoted.Append(value is (byte)'"' or (byte)'\\' ? "\\" : "").Append((char)value);
        }

        bool needsNoQuotes = !shown.IsEmpty && quoted.Length == shown.Length && !shown.ContainsAny(" ;'"u8);
        string result = needsNoQuotes ? $"{quoted}" : $"\"{quoted}\"";
        return shown.Length < word.Length ? $"{result}..." : result;
    }

    private static string LineOf(CommandArgs args)
    {
        // The rules of RAFT.SETUSER are not shown, because they contain password hashes.
        int count = Math.Min(args.Count, args.Is(0, "raft.setuser"u8) ? 2 : MaxArguments);
        StringBuilder line = new(Quote(args[0]).ToUpperInvariant());
        for (int i = 1; i < count; i++)
            line.Append(' ').Append(Quote(args[i]));

        return line.Append(count < args.Count ? " ..." : "").ToString();
    }

    private string? DescribeRequests(ReadOnlySpan<byte> payload)
    {
        int count = PipelinePayload.CountOf(payload);
        List<string> lines = [];
        for (int offset = 0; offset < payload.Length;)
        {
            Envelope request = new(payload[PipelinePayload.Next(payload, ref offset)]);
            if (DescribeRequest(request) is { } line)
                lines.Add(line);
        }

        if (lines.Count == 0)
            return null;

        string prefix = count > 1 ? $"(pipeline of {count}) " : "";
        return prefix + string.Join("; ", lines);
    }

    private string? DescribeRequest(Envelope envelope)
    {
        ReadOnlySpan<byte> request = envelope.Request;
        string database = envelope.Database > 0 ? $"[db {envelope.Database}] " : "";
        return request[0] switch
        {
            EntryPayload.Command => DescribeFrames(database, request),
            EntryPayload.Transaction =>
                DescribeFrames(database + "MULTI; ", request[TransactionPayload.Read(request).FramesAt..]),
            EntryPayload.Source when SourcePayload.StepOf(request) == SourceStep.Commands =>
                DescribeFrames("(from a Redis) ", request[SourcePayload.HeaderSize..]),
            EntryPayload.Skip when !IsSearch => SkipOf(request),
            _ => IsSearch ? null : KindOf(request[0]),
        };
    }

    private string? DescribeFrames(string prefix, ReadOnlySpan<byte> frames)
    {
        List<string> lines = [];
        int found = 0;
        while (!frames.IsEmpty)
        {
            if (_parser.Parse(frames, out int length) != ParseStatus.Complete)
            {
                _parser = new RequestParser { MaxBulkLength = int.MaxValue }; // the old parser is mid-request
                throw new InvalidDataException("The entry does not hold a complete command.");
            }

            CommandArgs args = _parser.Args(frames[..length]);

            // For "RAFT.ONCE token command …", an idempotent request, show only the inner command.
            if (args.Count > OnceCommand.PrefixArgumentCount && args.Is(0, "raft.once"u8))
                args = args.From(OnceCommand.PrefixArgumentCount);

            if (args.Count > 0 && IsMatch(args))
            {
                found++;
                if (found <= MaxCommands)
                    lines.Add(LineOf(args));
            }

            frames = frames[length..];
        }

        if (found == 0 && (IsSearch || HiddenCommand is not null))
            return null;
        string omitted = found > MaxCommands ? $"; and {found - MaxCommands} more" : "";
        return prefix + string.Join("; ", lines) + omitted;
    }

    private bool IsMatch(CommandArgs args)
    {
        if (command.Length > 0 && !Ascii.EqualsIgnoreCase(args[0], command))
            return false;

        if (command.Length == 0 && HiddenCommand is { } hidden && Ascii.EqualsIgnoreCase(args[0], hidden))
            return false;

        return ContainsPattern(args);
    }

    private bool ContainsPattern(CommandArgs args)
    {
        bool contains = _pattern.Length == 0;
        for (int i = 0; i < args.Count && !contains; i++)
        {
            ReadOnlySpan<byte> word = args[i];
            if (_lowered.Length < word.Length)
                _lowered = new byte[word.Length];
            for (int at = 0; at < word.Length; at++)
                _lowered[at] = Lower(word[at]);

            contains = _lowered.AsSpan(0, word.Length).IndexOf(_pattern) >= 0;
        }

        return contains;
    }
}
