using System.Globalization;
using System.Text;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The tokens that proxies have given to requests, as the log shows them. An entry with such a token is known by the
/// request inside it, and is that request's execution unless the oracle already has the token's reply.
/// </summary>
internal sealed class ProxyTokens
{
    // Generated clients have shorter tokens.
    private const int Length = 24;

    private readonly Dictionary<string, Operation> _requests = [];
    private readonly HashSet<string> _released = [];

    public IEnumerable<Operation> Unreleased =>
        _requests.Where(pair => !_released.Contains(pair.Key)).Select(pair => pair.Value);

    /// <summary>Removes a proxy's token from a request, and returns it; null if it has none.</summary>
    public static byte[]? Take(Envelope envelope, out ReadOnlySpan<byte> request)
    {
        request = envelope.Request;
        if (envelope.Token.Length == Length)
            return envelope.Token.ToArray();

        if (!Begins(request, "RAFT.ONCE", out List<byte[]> words))
            return null;

        int start = 2;
        while (Ascii.EqualsIgnoreCase(words[start], "raft"u8))
            start++;

        using RespWriter writer = new();
        new Request([.. words[start..]]).WriteTo(writer);
        request = writer.Written.ToArray();
        return words[1];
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

    /// <summary>In a client's RAFT.RELEASE, a proxy blanks the tokens that it has resent.</summary>
    public static Operation? FindFilteredRelease(RunHistory history, ReadOnlySpan<byte> request, long index)
    {
        List<byte[]> words = WordsOf(request);
        return history.Operations.LastOrDefault(one => one is { Name: "raft.release", Client.Proxy: not null }
            && one.Sent.Committed < index && one.Inner.Args.Length == words.Count
            && words.Zip(one.Inner.Args).All(pair => pair.First is [] || pair.First.SequenceEqual(pair.Second)));
    }

    /// <summary>
    /// Finds a blocking command that a proxy has rewritten, with a shorter timeout or an id in place of $. It may then
    /// look like another client's, so the proxies' links tell who has sent it.
    /// </summary>
    public static Operation? FindBlocking(
        RunHistory history, ReadOnlySpan<byte> request, byte[]? token, int database, long index)
    {
        if (!history.Features.HasFlag(Features.Proxy) || !SimulatedProxy.MayBeRewritten(request))
            return null;

        List<byte[]> words = WordsOf(request);
        string text = Encoding.Latin1.GetString(token ?? request);
        Operation[] calls =
        [
            .. from client in history.Clients
               from at in client.Proxy?.TimesOfBlocking(client.Connection, text) ?? []
               from call in client.Operations
               where call.Sent.Time <= at && at <= call.EndedAt && call.Sent.Committed < index && call.Token is null
                   && (call.Session?.Database ?? database) == database && call.Inner.Args.Length == words.Count
                   && call.Inner.Args.Zip(words).All(pair => MayBecome(call, pair.First, pair.Second))
                   && at <= history.CommitTimes[(int)index - 1] && MayHaveOwnEntry(call)
               orderby BeganAt(call, at) descending, call.Reply is not null && call.Answered.Committed < index
               select call,
        ];
        return calls.FirstOrDefault();

        // A command that a transaction has queued has none.
        bool MayHaveOwnEntry(Operation call) =>
            history.ByEntryKey.GetValueOrDefault(EntryKeys.OfFrame(call.Frame))?.Contains(call) == true;

        // A proxy sends one blocking command at a time, and at first as it is.
        static TimeSpan BeganAt(Operation call, TimeSpan until) => call.Client.Proxy!
            .TimesOfBlocking(call.Client.Connection, Encoding.Latin1.GetString(call.Frame).Split('\n', 2)[1])
            .LastOrDefault(at => at <= until);

        static bool MayBecome(Operation call, byte[] sent, byte[] logged) => sent.SequenceEqual(logged)
            || (call.WasMoved && (sent is [(byte)'$'] || (Number(logged) > 0 && Number(logged) < Number(sent))));

        static double Number(byte[] word) =>
            double.TryParse(word, CultureInfo.InvariantCulture, out double number) ? number : double.NaN;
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

    public bool IsBound(byte[] token) => _requests.ContainsKey(Encoding.Latin1.GetString(token));

    /// <summary>A late copy belongs to the same request, even if its client has sent the same bytes again.</summary>
    public Operation Bind(byte[] token, Operation candidate)
    {
        string name = Encoding.Latin1.GetString(token);
        _requests.TryAdd(name, candidate);
        return _requests[name];
    }

    private static List<byte[]> WordsOf(ReadOnlySpan<byte> request) =>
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
