using System.Text;
using Raft.Core;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Checks after each request that the stream of changes has gained exactly the model's events: its keyspace
/// notifications that the options select. The nodes' digests cover the stream, so every node has these events.
/// </summary>
internal sealed class ChangeStreamChecker : IKeyspaceObserver
{
    public const string Key = "changes";

    private readonly List<LogEntry> _log;
    private readonly OracleEngine _engine;
    private readonly List<string> _expected = [];
    private ChangeStreamOptions? _options;
    private Dictionary<string, Digest> _values = [];
    private StreamId _last;
    private bool _wasFlushed;

    public ChangeStreamChecker(List<LogEntry> log, OracleEngine engine)
    {
        (_log, _engine) = (log, engine);
        engine.Context.Databases.AddObserver(this);

        // A request can delete the events of those before it in the same entry, as FLUSHDB does.
        engine.ApplyingRequest += (_, ordinal) =>
        {
            if (ordinal > 0)
                OnApplied();
        };
    }

    /// <summary>Whether every key whose value changes must have an event. That takes long with much data.</summary>
    public bool ComparesValues { get; init; }

    private string Entry => Encoding.Latin1.GetString(_log[(int)_engine.Last.Index - 1].Payload.Span);

    public static string OptionsOf(int seed)
    {
        Random random = Swarm.RandomOf(seed, purpose: 111);
        return $"--change-stream {Key} --change-stream-events {Pick("A", "A", "Anoc", "gxe")} "
            + $"--change-stream-keys {Pick("*", "*", "[a-m]* *1")} --change-stream-maxlen {Pick("5", "300", "100000")}";

        string Pick(params string[] choices) => choices[random.Next(choices.Length)];
    }

    /// <summary>The digest of the keys other than the stream, which other rules compare with outside data.</summary>
    public static Digest DigestOfOtherKeys(Databases databases)
    {
        Digest all = default;
        foreach ((string name, Digest value) in ValuesOf(databases).OrderBy(pair => pair.Key, StringComparer.Ordinal))
        {
            all.Add(Encoding.Latin1.GetBytes(name));
            all.AddUnordered(value);
        }

        return all;
    }

    /// <summary>Call it after each entry of the engine.</summary>
    /// <exception cref="SimulationException">The stream differs from the model.</exception>
    public void OnApplied()
    {
        (ChangeStreamOptions? former, _options) = (_options, _engine.Context.Options.ChangeStream);
        if (_options is { MaxLength: var length })
            Check(needsReset: _wasFlushed || former is null || former with { MaxLength = length } != _options);

        _expected.Clear();
        _wasFlushed = false;
    }

    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        if (_engine.Context.Options.ChangeStream is not { } options || (options.Events & kind) == 0)
            return;

        byte[] bytes = key.ToArray();
        string subject = $"{database} {Encoding.Latin1.GetString(key)}";
        if (subject != $"0 {Key}" && (options.Patterns is "" or "*"
            || options.Patterns.Split(' ').Any(pattern => Glob.Matches(Encoding.ASCII.GetBytes(pattern), bytes))))
        {
            _expected.Add($"{subject} {Encoding.ASCII.GetString(name)}");
        }
    }

    public void OnModified(ReadOnlySpan<byte> key)
    {
    }

    public void OnFlushed() => _wasFlushed = true;

    /// <summary>A stream counts by its entries, because Redis has no events for most changes of its groups.</summary>
    private static Dictionary<string, Digest> ValuesOf(Databases databases)
    {
        Dictionary<string, Digest> values = [];
        foreach (Keyspace keyspace in databases.Used)
        {
            for (int i = 0; i < keyspace.Count; i++)
            {
                Digest digest = default;
                digest.Add(keyspace.ExpiryAt(i));
                if (keyspace.ValueAt(i).Object is StreamValue stream)
                    digest.Add(Encoding.ASCII.GetBytes($"{stream.LastId} {stream.Count}"));
                else
                    keyspace.ValueAt(i).AddTo(ref digest);

                values[$"{keyspace.Number} {Encoding.Latin1.GetString(keyspace.KeyAt(i))}"] = digest;
            }
        }

        values.Remove($"0 {Key}");
        return values;
    }

    private void Check(bool needsReset)
    {
        StreamValue stream = _engine.Context.Databases[0].Peek(Encoding.ASCII.GetBytes(Key)).Object as StreamValue
            ?? throw Failure("there is no stream");
        Reply[] added = Reply.TryRead(_engine.Ask(0, new Request("XRANGE", Key, $"({_last}", "+")), out _)!.Elements;
        List<string> events = [];
        bool hasReset = false, hasGap = false;
        foreach ((int index, Reply entry) in added.Index())
        {
            _ = StreamId.TryParse(entry.Elements[0].Text, 0, out StreamId id);
            hasGap |= id.Sequence != _last.Sequence + 1;
            if (id.Sequence <= _last.Sequence || (index > 0 && id.Sequence != _last.Sequence + 1))
                throw Failure($"{id} follows {_last}");

            _last = id;
            string[] words = [.. entry.Elements[1].Elements.Select(word => Encoding.Latin1.GetString(word.Text))];
            hasReset |= words[5] == "reset";
            if (words[5] != "reset")
                events.Add($"{words[1]} {words[3]} {words[5]}");
        }

        // Only a request with more events than the stream holds may lose its first ones.
        bool isFull = stream.Count >= _options!.MaxLength
            || stream.CountedBytes > (_engine.Context.Budget.MaxMemory / 8) - 5000;
        if (stream.LastId != _last || stream.Count > _options.MaxLength * 1.01
            || (hasGap && !(isFull && added.Length == stream.Count)))
        {
            throw Failure($"it has {stream.Count} events up to {stream.LastId}, of which {added.Length} are new");
        }

        if (!events.SequenceEqual(hasGap ? _expected.TakeLast(events.Count) : _expected))
            throw Failure($"it has gained [{string.Join(", ", events)}] instead of [{string.Join(", ", _expected)}]");

        if (!hasGap && hasReset != needsReset && !(hasReset && EntryMentions("swapdb")))
            throw Failure(hasReset ? "a reset has no cause" : "a reset is missing");

        if (ComparesValues)
            CompareValues(isExcused: hasReset || hasGap || EntryMentions("pfcount") || EntryMentions("pfdebug"));
    }

    private void CompareValues(bool isExcused)
    {
        (Dictionary<string, Digest> before, _values) = (_values, ValuesOf(_engine.Context.Databases));
        foreach ((string key, _) in isExcused ? [] : before.Except(_values).Concat(_values.Except(before)))
        {
            if (!_expected.Exists(one => one[..one.LastIndexOf(' ')] == key))
                throw Failure($"the key {key} has changed without an event");
        }
    }

    private bool EntryMentions(string command) => Entry.Contains(command, StringComparison.OrdinalIgnoreCase);

    private SimulationException Failure(string what) =>
        new("change stream", $"at entry {_engine.Last} {what}: {Request.Quote(Encoding.Latin1.GetBytes(Entry))}");
}
