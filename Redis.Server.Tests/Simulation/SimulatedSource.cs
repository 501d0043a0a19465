using System.Globalization;
using System.Text;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// A Redis for REPLICAOF, whose data is a dictionary of strings. The steps are <c>source write NUMBER</c>, <c>break</c>
/// and <c>hang</c> for its links, <c>failover</c> to a replica with the same backlog, and <c>restart</c> without data.
/// </summary>
/// <remarks>
/// The rules: from a full sync up to REPLICAOF NO ONE, the cluster has exactly the data that the source had at the
/// cluster's offset, which is never inside a transaction. It acknowledges only what is committed, and gives up only
/// a copy that meets a full disk.
/// </remarks>
internal sealed class SimulatedSource : IDisposable
{
    public const string Options = "--masteruser copier --masterauth upstream --repl-timeout 1";

    private static readonly TimeSpan SendInterval = TimeSpan.FromMilliseconds(15);
    private static readonly TimeSpan PingInterval = TimeSpan.FromMilliseconds(1700);

    private readonly SimulatedCluster _cluster;
    private readonly RunHistory _history;
    private readonly SimulatedProcess _process;
    private readonly SortedDictionary<(int Database, int Key), string> _data = [];
    private readonly List<byte> _stream = [];
    private readonly List<Link> _links = [];

    // The data at each offset at which a replica may stand.
    private readonly Dictionary<long, Digest> _states = [];
    private readonly Queue<(long Offset, long Committed)> _acknowledgements = [];

    // Replication ids are numbers. Those from the oldest on share the backlog.
    private int _id = 1;
    private int _oldestId = 1;
    private int _selected = -1;
    private long _writtenUntil;

    // During the oracle's replay: the highest offset so far, and the one after the previous entry.
    private long _highestApplied;
    private long? _applied;

    public SimulatedSource(SimulatedCluster cluster, RunHistory history)
    {
        (_cluster, _history) = (cluster, history);
        _process = new SimulatedProcess(cluster, cluster.AddOutsider()) { IsServer = false };
        _ = _process.Listen(SimulatedNode.Port, socket => _ = ServeAsync(new Link((SimulatedSocket)socket)));
        history.StateRules.Add(Check);
        for (int number = 0; number < 10; number++)
            Write(number);

        Ping();
    }

    public string Host => _process.Machine.Host;

    public bool WasFollowed => _acknowledgements.Count > 0;

    /// <summary>Whether a replica has acknowledged the last write.</summary>
    public bool IsAcknowledged => _acknowledgements.Any(one => one.Offset >= _writtenUntil);

    public string Id => $"{_id:d40}";

    public long Offset => _stream.Count;

    /// <summary>While set, it sends no PING, like a Redis during FAILOVER.</summary>
    public bool IsQuiet { get; set; }

    /// <summary>Whether its files have the RDB version of Redis 6.2.</summary>
    public bool IsRedis6 { get; init; }

    public void Execute(string[] words)
    {
        switch (words)
        {
            case ["write", string number]:
                Write(Number(number));
                return;
            case ["hang"]:
                _links.ForEach(link => link.IsHung = true);
                return;
            case ["failover"]:
                _id++;
                break;
            case ["restart"]:
                _oldestId = ++_id;
                _data.Clear();
                Write(1);
                break;
            case not ["break"]:
                throw new FormatException($"Not a step: source {words[0]}");
        }

        _links.ForEach(link => link.Socket.Reset(SendInterval));
        _links.Clear();
    }

    public void Dispose() => _process.Kill();

    private static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    /// <summary>APPEND shows a command that is lost, repeated or out of order.</summary>
    private void Write(int number)
    {
        int database = number % 7 / 5;
        if (database != _selected)
            Commit($"SELECT {_selected = database}");

        if (number % 11 == 0 && _data.Remove((database, number % 4)))
            Commit($"DEL n{number % 4}");
        else if (number % 3 == 0)
            Commit("MULTI", Append(0), Append(1), "EXEC");
        else
            Commit(Append(number % 4));

        _writtenUntil = _stream.Count;
        if (number % 5 == 0)
            Commit("REPLCONF GETACK *");

        string Append(int key)
        {
            _data[(database, key)] = $"{_data.GetValueOrDefault((database, key))}{number}";
            return $"APPEND n{key} {number}";
        }
    }

    private void Ping()
    {
        if (_links.Count > 0 && !IsQuiet)
            Commit("PING");

        _cluster.Scheduler.After(PingInterval, _process, Ping);
    }

    private void Commit(params string[] lines)
    {
        byte[] bytes = [.. lines.SelectMany(line => RespClient.Request(line.Split(' ')))];
        _stream.AddRange(bytes);
        using MemoryStream file = new(CreateFile());
        Databases loaded = new();
        new RdbReader(file, new DataOptions()).Load(loaded);
        _states[_stream.Count] = ChangeStreamChecker.DigestOfOtherKeys(loaded);
        _links.ForEach(Flush);
    }

    private byte[] CreateFile()
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, []);
        foreach (((int database, int key), string value) in _data)
        {
            RdbFile.WriteDatabase(output, database);
            RdbFile.WriteKey(output, Encoding.ASCII.GetBytes($"n{key}"), RdbType.String, expiry: -1);
            output.String(Encoding.ASCII.GetBytes(value));
        }

        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        byte[] file = output.Written.ToArray();
        if (!IsRedis6)
            return file;

        const int HeaderLength = 9, ChecksumLength = 8; // a checksum of zeros is not checked
        return [.. "REDIS0009"u8, .. file[HeaderLength..^ChecksumLength], .. new byte[ChecksumLength]];
    }

    private async Task ServeAsync(Link link)
    {
        _links.Add(link);
        byte[] buffer = new byte[1024], input = [];
        try
        {
            while (await link.Socket.ReceiveAsync(buffer).ConfigureAwait(false) is > 0 and int count)
            {
                input = [.. input, .. buffer[..count]];
                for (; Reply.TryRead(input, out int length) is { } request; input = input[length..])
                    Answer(link, [.. request.Elements.Select(word => word.AsString)]);

                Flush(link);
            }
        }
        catch (IOException)
        {
            // A reset ends the link like an orderly close.
        }
        catch (Exception exception)
        {
            _cluster.Scheduler.Fail(exception);
        }

        _links.Remove(link);
        link.Socket.Close();
    }

    private void Answer(Link link, string[] request)
    {
        _cluster.Trace($"the source gets {string.Join(' ', request)}");
        link.IsLoggedIn |= request is ["AUTH", "copier", "upstream"];
        switch (request)
        {
            case var _ when !link.IsLoggedIn:
                link.Add("-NOAUTH Authentication required.\r\n");
                break;
            case ["REPLCONF", "ACK", string offset]:
                _acknowledgements.Enqueue((Number(offset), _history.Log.Count));
                link.IsStreaming = true;
                break;
            case ["PSYNC", not "?" and var id, string next] when Number(id) >= _oldestId:
                link.Add($"+CONTINUE {Id}\r\n");
                (link.Offset, link.IsStreaming) = (Number(next) - 1, true);
                break;
            case ["PSYNC", ..]:
                // After a file that ends with a marker, the stream waits for the first acknowledgement.
                (link.Offset, link.IsStreaming, _selected) = (_stream.Count, _cluster.Random.Next(2) == 0, -1);
                string file = Encoding.Latin1.GetString(CreateFile()), marker = new('e', 40);
                link.Add($"+FULLRESYNC {Id} {link.Offset}\r\n\n");
                link.Add(link.IsStreaming ? $"${file.Length}\r\n{file}" : $"$EOF:{marker}\r\n{file}{marker}");
                break;
            default:
                link.Add(request is ["PING"] ? "+PONG\r\n" : "+OK\r\n");
                break;
        }
    }

    /// <summary>Sends a few bytes at a time, so that faults strike in the middle of a file or a command.</summary>
    private void Flush(Link link)
    {
        if (link.IsFlushing)
            return;

        link.IsFlushing = true;
        _cluster.Scheduler.After(_cluster.RandomTime(2 * SendInterval), _process, () =>
        {
            link.IsFlushing = false;
            if (link.IsStreaming)
            {
                link.Unsent.AddRange(_stream[link.Offset..]);
                link.Offset = _stream.Count;
            }

            if (link.Unsent.Count == 0 || link.IsHung || link.Socket.IsClosed)
                return;

            if (link.LastSend.IsCompleted)
            {
                int count = Math.Min(link.Unsent.Count, _cluster.Random.Next(1, 100));
                link.LastSend = link.Socket.SendAsync(link.Unsent[..count].ToArray()).AsTask();
                link.Unsent.RemoveRange(0, count);
            }

            Flush(link);
        });
    }

    private void Check(OracleEngine oracle)
    {
        ReplicationSource? source = SourceState.Of(oracle.Context).Source;
        string reason = source?.StopReason ?? "";
        if (reason.Length > 0 && !Exemptions.SourceBeyondFullDisk(reason, _history, oracle.Last.Index))
            throw new SimulationException("source", $"entry {oracle.Last} gives up: {reason}");

        long? offset = source is { ReplicationId.Length: > 0 } ? source.Offset : null;
        if ((offset ?? _applied) is { } at
            && (!_states.TryGetValue(at, out Digest expected)
                || !expected.Equals(ChangeStreamChecker.DigestOfOtherKeys(oracle.Context.Databases))))
        {
            throw new SimulationException("source", $"entry {oracle.Last} leaves other data than offset {at}");
        }

        (_applied, _highestApplied) = (offset, Math.Max(_highestApplied, offset ?? 0));
        while (_acknowledgements.TryPeek(out (long Offset, long Committed) next) && next.Committed <= oracle.Last.Index)
        {
            if (_acknowledgements.Dequeue().Offset > _highestApplied)
                throw new SimulationException("source", $"offset {next.Offset} was acknowledged before its commit");
        }
    }

    private sealed class Link(SimulatedSocket socket)
    {
        public SimulatedSocket Socket => socket;

        public List<byte> Unsent { get; } = [];

        public Task LastSend { get; set; } = Task.CompletedTask;

        /// <summary>Where the stream continues after <see cref="Unsent"/>.</summary>
        public int Offset { get; set; }

        public bool IsLoggedIn { get; set; }

        public bool IsStreaming { get; set; }

        public bool IsFlushing { get; set; }

        public bool IsHung { get; set; }

        public void Add(string text) => Unsent.AddRange(Encoding.Latin1.GetBytes(text));
    }
}
