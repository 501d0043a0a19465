using System.Globalization;
using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Describes a request that a node cannot apply, or that is taking a long time to apply. The arguments are left out,
/// because monitoring shows this description to people who may not read the data.
/// </summary>
/// <param name="Index">The index of its entry.</param>
/// <param name="Command">The name of its command, or the names of those in its transaction.</param>
/// <param name="User">The user who sent it. Entries do not name the users of an aclfile.</param>
/// <param name="Script">The scripts and functions that it runs, or null.</param>
internal sealed record StuckEntry(long Index, string Command, string User, string? Script = null)
{
    public const string Unknown = "unknown";

    private const int MaxCommands = 8;
    private const int MaxNameLength = 64;

    /// <summary>The error for clients of a held node.</summary>
    public Refusal Refusal { get; } = Refusal.Held.With(string.Create(CultureInfo.InvariantCulture,
        $"cannot apply entry {Index} of its log, and waits for an operator: see INFO raft")
        + (Script is null ? "" : $". If {UnkillableScript.RemedyFor(Script, Index)}"));

    /// <summary>
    /// Describes the request that <c>part</c> selects among the pipelined requests of an entry, or all of them. It
    /// tolerates a malformed entry, because that may be why the entry is stuck.
    /// </summary>
    public static StuckEntry Of(in LogEntry entry, EntryPart part, CommandTable table)
    {
        SortedSet<string> commands = new(StringComparer.Ordinal);
        SortedSet<string> scripts = new(StringComparer.Ordinal);
        string user = Unknown;
        try
        {
            ReadOnlySpan<byte> payload = entry.Type == EntryType.Application
                ? ProposalIdPayload.Header.Unwrap(entry.Payload.Span) : default;
            for (int ordinal = 0, offset = 0; offset < payload.Length; ordinal++)
            {
                ReadOnlySpan<byte> request = payload[PipelinePayload.Next(payload, ref offset)];
                if (part.Ordinal != ordinal && part.Ordinal != EntryPart.Whole)
                    continue;

                user = UserOf(new Envelope(request));
                new PayloadCommands(table).ForEach(request, (command, args) =>
                {
                    commands.Add(command.FullName);
                    if (command is ScriptCommand && args.Count > 1 && scripts.Count < MaxCommands)
                        scripts.Add(ScriptOf(command, args[1]));
                });
            }
        }
        catch (Exception exception) when (exception is InvalidDataException or FormatException or ArgumentException
            or IndexOutOfRangeException)
        {
            commands.Add("malformed");
        }

        string names = commands.Count == 0 ? "internal" : string.Join('+', commands.Take(MaxCommands));
        return new StuckEntry(entry.Index, names, user, scripts.Count == 0 ? null : string.Join(" or ", scripts));
    }

    public override string ToString() =>
        string.Create(CultureInfo.InvariantCulture, $"entry {Index} (command {Command}, user {User})")
        + (Script is null ? "" : $" with {Script}");

    private static string ScriptOf(Command command, ReadOnlySpan<byte> argument) => UnkillableScript.NameOf(
        command.Name is "eval" or "eval_ro" ? ScriptCache.ComputeDigest(argument) : Printable(argument),
        isFunction: command.Name.StartsWith("fcall", StringComparison.Ordinal));

    // A request's headers (its envelope) may name the user directly, or have a Caller of the form "user NAME rules…".
    private static string UserOf(Envelope envelope)
    {
        ReadOnlySpan<byte> name;
        if (envelope.HasUser)
            name = envelope.User.Name;
        else if (envelope.Caller.StartsWith("user "u8))
            name = envelope.Caller["user ".Length..];
        else
            name = default;

        int end = name.IndexOf((byte)' ');
        if (end >= 0)
            name = name[..end]; // a caller's rules follow
        return name.IsEmpty ? Unknown : Printable(name);
    }

    private static string Printable(ReadOnlySpan<byte> name) =>
        string.Concat(name[..Math.Min(name.Length, MaxNameLength)].ToArray().Select(ToPrintable));

    private static char ToPrintable(byte value) => (char)value is >= '!' and <= '~' ? (char)value : '?';
}
