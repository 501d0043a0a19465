using System.Text;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The tokens that proxies have given to requests, as the log shows them. An entry with such a token is its
/// request's execution, unless the oracle already has the token's reply.
/// </summary>
internal sealed class ProxyTokens
{
    // Generated clients have shorter tokens.
    private const int Length = 24;

    // A node gives a token to a pop that it sends again after a slot has moved, even if that is to its own group.
    private const int LengthOfRelay = 28;

    private readonly Dictionary<string, Operation> _requests = [];
    private readonly HashSet<string> _released = [];

    public IEnumerable<Operation> Unreleased =>
        _requests.Where(pair => !_released.Contains(pair.Key)).Select(pair => pair.Value);

    /// <summary>Removes the token of a proxy or a relay from a request. Returns that of a proxy, or null.</summary>
    public static byte[]? Take(Envelope envelope, out ReadOnlySpan<byte> request)
    {
        request = envelope.Request;
        if (envelope.Token.Length == Length)
            return envelope.Token.ToArray();

        List<byte[]> words = WordsOf(request);
        if (words is not [var name, { Length: Length or LengthOfRelay }, ..] || !IsNamed(OnceCommand.Row, name))
            return null;

        int start = 2;
        while (Ascii.EqualsIgnoreCase(words[start], "raft"u8))
            start++;

        using RespWriter writer = new();
        new Request([.. words[start..]]).WriteTo(writer);
        request = writer.Written.ToArray();
        return words[1].Length == Length ? words[1] : null;
    }

    /// <summary>
    /// Finds the copies that meet a stored reply and run nothing. That takes a replay of its own, because a request may
    /// be answered long before such a copy reaches the log.
    /// </summary>
    public static HashSet<(long Index, int Ordinal)> FindRepeats(RunHistory history)
    {
        HashSet<(long Index, int Ordinal)> repeats = [];
        if (!history.Features.HasFlag(Features.Proxy))
            return repeats;

        CommandMeter meter = new();
        using OracleEngine engine = new(history.Log, history.ImportedFile, meter);
        bool isStored = false;
        engine.ApplyingRequest += (request, _) => (isStored, meter.HasRun) = (HasStoredReply(request, engine), false);
        engine.AppliedRequest += (request, ordinal) =>
        {
            if (isStored && !meter.HasRun)
                repeats.Add((request.Index, ordinal));
        };
        history.Log.ForEach(entry => engine.Apply(entry));
        return repeats;
    }

    /// <summary>Whether a proxy has made the request itself: a release or a fence.</summary>
    public bool TakeRelease(ReadOnlySpan<byte> request, bool hasToken)
    {
        // A node that passes a release on to other groups writes its name in lower case.
        if (!Begins(request, "RAFT.RELEASE", out List<byte[]> words))
        {
            return words is [var name, ..] && (Ascii.Equals(name, "raft.release"u8)
                || (hasToken && FenceCommands.Rows.Any(row => IsNamed(row, name))));
        }

        _released.UnionWith(words.Select(Encoding.Latin1.GetString));
        return true;
    }

    /// <summary>Whether an entry has run a request with this token.</summary>
    public bool IsUsed(byte[] token) => _requests.ContainsKey(Encoding.Latin1.GetString(token));

    public void OnUsed(byte[] token, Operation request) => _requests.TryAdd(Encoding.Latin1.GetString(token), request);

    public static List<byte[]> WordsOf(ReadOnlySpan<byte> request) =>
        request[0] == EntryPayload.Command ? RequestParser.ArgsOf(request).ToList() : [];

    private static bool IsNamed(Command command, byte[] name) => Ascii.EqualsIgnoreCase(name, command.Name);

    private static bool HasStoredReply(LogEntry request, OracleEngine engine) =>
        Take(new Envelope(request.Payload.Span), out _) is { } token
        && engine.Context.Databases.StoredReplies.TryFind(token, SipHash.Hash(token), request.Time, out _);

    private static bool Begins(ReadOnlySpan<byte> request, string command, out List<byte[]> words)
    {
        words = WordsOf(request);
        return words is [var name, { Length: Length }, ..] && Ascii.EqualsIgnoreCase(name, command);
    }

    private sealed class CommandMeter : ICommandMeter
    {
        public bool HasRun { get; set; }

        public long Start() => 0;

        public void OnExecuted(
            Command command, in CommandArgs args, long started, bool failed, EngineClient? client, long replyBytes) =>
            HasRun = true;

        public IScriptCallObserver? OnScriptStarting(Command command, CommandArgs args, EngineClient client) => null;
    }
}
