using System.Text;
using System.Text.Json;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Generates requests from the syntax in COMMAND DOCS, so that no command or option is forgotten. Their values mostly
/// name what the engine has.
/// </summary>
internal sealed class DocumentedCommands(Random random, OracleEngine engine)
{
    /// <summary>The only byte in the name of the channel.</summary>
    public const char Channel = 'a';

    private const string Script = "return redis.call('incr', 's1')";

    private static readonly Dictionary<string, JsonElement> Docs = ReadDocs();

    private static readonly Dictionary<string, (string Prefix, RedisType Type)> KeysByGroup = new()
    {
        ["string"] = ("s", RedisType.String),
        ["bitmap"] = ("s", RedisType.String),
        ["list"] = ("l", RedisType.List),
        ["hash"] = ("h", RedisType.Hash),
        ["set"] = ("e", RedisType.Set),
        ["sorted-set"] = ("z", RedisType.SortedSet),
        ["geo"] = ("g", RedisType.SortedSet),
        ["stream"] = ("x", RedisType.Stream),
        ["hyperloglog"] = ("p", RedisType.String),
    };

    private static readonly string[] AclRules =
    [
        "on", "off", "nopass", "resetpass", "reset", "allkeys", "resetkeys", "allchannels", "resetchannels",
        "clearselectors", "+@all", "+@all", "-@all", "+@read", "-@read", "+@stream", "-@stream", "-flushall",
        "+flushall", "-get", "+get", "+GET|S1", "+get|s2", "+get|s1", "+get|caf\u00c3\u00a9", "+get|a b", "+get|a)",
        "+get|\"", "-config|set", "+config|set", "+config", "+json.get", "+json.\u00e9", "-vadd", "+vadd|\u00e9",
        "-@search", "~s*", "%R~*", "%W~*", "%RW~x'1", "~\u00e9\\", "~", "&news", "&\u00ff)", $"#{new string('a', 64)}",
        "skip-sanitize-payload", "(~* &* +@all -get +get)", "(%R~l* +lpop|l1 \"+echo|x y\")", "(+set|\u00c9 ~q\")",
    ];

    private readonly List<string> _words = [];
    private string _command = "";
    private string _key = "";
    private int _repeats;
    private bool _isLexical;

    private StreamValue? Stream => Find(_key).Object as StreamValue;

    public static string GroupOf(string command) =>
        Docs.TryGetValue(command, out JsonElement docs) ? docs.GetProperty("group").GetString()! : "server";

    /// <summary>The keywords in a command's syntax.</summary>
    public static IEnumerable<string> OptionsOf(string command) =>
        Docs.TryGetValue(command, out JsonElement docs) ? TokensOf(docs).Distinct() : [];

    /// <summary>Tries to include the given options.</summary>
    public Request Next(string command, string[] options)
    {
        Request request = Next(command);
        for (int left = 50; left > 0 && !options.All(_words.Contains); left--)
            request = Next(command);
        return request;
    }

    /// <summary>A command without documentation gets no arguments, so it never succeeds.</summary>
    public Request Next(string command)
    {
        _command = command;
        _repeats = random.Next(1, 3);
        _isLexical = command.EndsWith("lex", StringComparison.Ordinal) || (command == "zrangestore" && OneIn(3));
        _words.Clear();
        _words.AddRange(command.ToUpperInvariant().Split('|'));
        if (command == "raft.setuser")
            _words.AddRange([User(), Pick("0", "1"), Pick("0", "1"), "~* &* +@all", .. random.GetItems(AclRules, 3)]);
        else if (command == "raft.deluser")
            _words.AddRange([User(), Pick("0", "1")]);
        else if (Docs.TryGetValue(command, out JsonElement docs))
            Array.ForEach(ArgumentsOf(docs), Add);

        return new Request([.. _words]);
    }

    private static Dictionary<string, JsonElement> ReadDocs()
    {
        using Stream stream = typeof(CommandDocs).Assembly.GetManifestResourceStream("command-docs.json")!;
        using JsonDocument document = JsonDocument.Parse(stream);
        return document.RootElement.Clone().GetProperty("docs").EnumerateObject()
            .SelectMany(command => command.Value.TryGetProperty("subcommands", out JsonElement subcommands)
                ? subcommands.EnumerateObject().ToArray() : [command])
            .ToDictionary(command => command.Name, command => command.Value);
    }

    private static JsonElement[] ArgumentsOf(JsonElement parent) =>
        parent.TryGetProperty("arguments", out JsonElement arguments) ? [.. arguments.EnumerateArray()] : [];

    private static string? TokenOf(JsonElement argument) =>
        argument.TryGetProperty("token", out JsonElement token) ? token.GetString() : null;

    private static IEnumerable<string> TokensOf(JsonElement parent) =>
        ArgumentsOf(parent).SelectMany(argument => TokensOf(argument).Prepend(TokenOf(argument))).OfType<string>();

    private static bool Has(JsonElement argument, string flag) =>
        argument.TryGetProperty("flags", out JsonElement flags)
        && flags.EnumerateArray().Any(one => one.ValueEquals(flag));

    private void Add(JsonElement argument)
    {
        string type = argument.GetProperty("type").GetString()!;
        if (Has(argument, "optional") && type != "key" && random.Next(5) < 3)
            return;

        for (int i = 0; i < (Has(argument, "multiple") ? _repeats : 1); i++)
        {
            if (TokenOf(argument) is { } token && (i == 0 || Has(argument, "multiple_token")))
                _words.Add(token);

            if (type == "oneof")
                Add(Pick(ArgumentsOf(argument)));
            else if (type == "block")
                Array.ForEach(ArgumentsOf(argument), Add);
            else if (type == "key")
                _words.Add(_key = Key(GroupOf(_command)));
            else if (type != "pure-token")
                _words.Add(ValueOf(argument.GetProperty("name").GetString()!, type));
        }
    }

    private string ValueOf(string name, string type) => name switch
    {
        "numkeys" or "numfields" or "numids" => $"{_repeats}",
        "seconds" => Pick("1", "2", "100"),
        "milliseconds" or "ms" or "min-idle-time" => Pick("0", "5", "40", "300", "5000"),
        "unix-time-seconds" => $"{(engine.Time / 1000) + Pick(-1, 1, 2, 100)}",
        "unix-time-milliseconds" when _command == "xclaim" && OneIn(2) => $"{random.Next(8)}",
        "unix-time-milliseconds" => $"{engine.Time + Pick(-300, 5, 40, 300, 5000)}",
        "ttl" => Pick("0", "50", $"{engine.Time + 300}"),
        "timeout" => Pick("0", "0.005", "0.02", "0.05", "2"),
        "channel" or "shardchannel" => $"{Channel}",
        "db" or "destination-db" or "index1" or "index2" => Pick("0", "1"),
        "value" when _command == "setbit" => Pick("0", "1"),
        "encoding" => Pick("u8", "i5"),
        "subcommand" => Pick("TODENSE", "GETREG"), // both convert, but only GETREG succeeds for a dense value
        "longitude" or "latitude" => $"13.{random.Next(100)}",
        "radius" or "width" or "height" => Pick("50", "500000"),
        "min" => _isLexical ? Pick("-", "[m2") : Pick("0", "1"),
        "max" => _isLexical ? Pick("+", "(m4") : Pick("1", "3"),
        "lowerbound" or "upperbound" => name == "lowerbound" ? "-5" : "50",
        "ifdeq-digest" when Ask("DIGEST", _key) is { Length: 16 } digest => digest,
        "ifdeq-digest" or "ifdne-digest" => new('0', 16),
        "serialized-value" when _command == "function|restore" => Ask("FUNCTION", "DUMP"),
        "serialized-value" => Ask("DUMP", Key("generic")),
        "member" when Find(_key).Type == RedisType.SortedSet && OneIn(2) => Ask("ZRANDMEMBER", _key),
        "script" => Script,
        "sha1" => ScriptCache.ComputeDigest(Encoding.ASCII.GetBytes(Script)),
        "function" or "library-name" => Pick("one", "two"),
        "function-code" => string.Format(provider: null,
            "#!lua name={0}\nredis.register_function('{0}', function() {1} end)", Pick("one", "two"), Script),
        "group" => Pick("g", "g", "g", "other"),
        "consumer" => Pick("ann", "bob", ""),
        "pid" => Pick("p", "p", "q"),
        "threshold" => _words.Contains("MINID") ? EntryId() : $"{random.Next(12)}",
        "id" when _command == "xadd" => Pick($"{(Stream?.LastId.Milliseconds ?? 0) + 1}-*", $"{random.Next(9)}-*"),
        "id" when _command == "xreadgroup" && !OneIn(5) => ">",
        "id" when _command == "xread" && OneIn(2) => "$",
        "id" or "stream-id" or "lastid" => EntryId(),
        "last-id" => Pick(EntryId(), $"{Stream?.LastId ?? StreamId.Min}", $"{engine.Time + 50}"),
        "max-deleted-id" => "0-1",
        "entries-added" => "100",
        "start" when type == "string" => Pick("0", EntryId()),
        "end" when type == "string" => "+",
        _ when type == "pattern" => Pick("s*", "#", "h*->m1"),
        _ when type == "integer" => $"{random.Next(-1, 5)}",
        _ when type == "double" => Pick("0", "-0", "1", "2.5", "3"),
        _ => Pick("1", "2", "123456789012", "m1", "m2", "m3", "m4", OneIn(3) ? new string('v', 70) : "m5"),
    };

    private RedisValue Find(string key) => engine.Context.Databases[0].Peek(Encoding.Latin1.GetBytes(key));

    private string EntryId()
    {
        List<string> ids = [$"{random.Next(9)}-0"];
        if (Stream is { } stream)
        {
            for (StreamCursor at = stream.Range(StreamId.Min, StreamId.Max); at.MoveNext();)
                ids.Add($"{at.Id}");

            if (stream.FindGroup("g"u8) is { PendingCount: > 0 } group && OneIn(2))
                return $"{Pick(group.FirstPendingId, group.LastPendingId)}";
        }

        return Pick([.. ids]);
    }

    private string Ask(params string[] words) => Reply.TryRead(engine.Ask(0, new Request(words)), out _)!.AsString;

    private string Key(string group)
    {
        if (KeysByGroup.TryGetValue(group, out (string Prefix, RedisType Type) own) && !OneIn(40))
        {
            return Enumerable.Range(Pick(1, 1, 1, 2), 100).Select(number => $"{own.Prefix}{number}")
                .First(key => Find(key) is var value && (value.IsNone || value.Type == own.Type));
        }

        Keyspace keys = engine.Context.Databases[0];
        string existing = keys.Count == 0 ? "" : Encoding.Latin1.GetString(keys.KeyAt(random.Next(keys.Count)));
        return existing is "" or ChangeStreamChecker.Key || OneIn(4) ? Key(Pick([.. KeysByGroup.Keys])) : existing;
    }

    private string User() => Pick("a", "b", "c", "\u00e9\"");

    private bool OneIn(int count) => random.Next(count) == 0;

    private T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];
}
