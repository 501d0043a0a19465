using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Replica;
using Redis.Server.Tests.Oracle.Families;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Determinism;

/// <summary>
/// An entry cannot see its node. Commands run where all nodes keep the reply: in a script, under a token, and in a
/// transaction with a token. The nodes differ in their clients, subscribers, options, clocks and reads, and node 3 has
/// restarted and has just loaded its state from a snapshot.
/// </summary>
[Category("Long")]
internal sealed class LocalStateTests
{
    private const string Script = "redis.setresp(3) return {redis.pcall(unpack(ARGV))}";

    private static readonly string Wide = new('w', 100);

    // Values of each type. Those named "was-…" have shrunk, so that their representation depends on their history.
    private static readonly string[] Values =
    [
        "SET string 10 EX 1000", "SET was-string 1", "APPEND was-string 2", "PFADD hll a b", "GEOADD geo 1 1 a 1 2 b",
        "RPUSH list a b 1", $"RPUSH was-list {Many(Wide)}", "LINSERT was-list BEFORE 7 a", "LTRIM was-list 170 -120",
        "SADD set a b 1", $"SADD was-set 3 1 {Wide} 2", $"SREM was-set {Wide}",
        "HSET hash a 1 b 2", "HEXPIRE hash 1000 FIELDS 1 a", $"HSET was-hash z 1 w {Wide} a 1 b 1", "HDEL was-hash w",
        "HEXPIRE was-hash 1000 FIELDS 1 a", "HPERSIST was-hash FIELDS 1 a",
        "ZADD zset 1 a 2 b", $"ZADD was-zset 3 z 1 {Wide} 2 a 1 b", $"ZREM was-zset {Wide}",
        "XADD stream 1 a 1", "XADD stream 2 a 2", "XADD stream 3 b 3", "XGROUP CREATE stream a 0",
        "XREADGROUP GROUP a a COUNT 2 STREAMS stream >", "XDEL stream 2",
    ];

    private static readonly string[] Keys =
    [
        "string", "hll", "geo", "list", "set", "hash", "zset", "stream",
        "was-string", "was-list", "was-set", "was-hash", "was-zset",
    ];

    private readonly SortedDictionary<string, string> _differences = new(StringComparer.Ordinal);
    private SimulatedCluster _cluster = null!;
    private SimulatedClient[] _clients = [];
    private int _tokens;

    [SetUp]
    public void Start()
    {
        _differences.Clear();
        _cluster = new SimulatedCluster(new ClusterSettings { Options = "--raft.digest-interval 0" });
        _cluster[1].Options = "--once-retention 1";
        _cluster[2].Options = "--maxmemory 1gb --notify-keyspace-events KEA --slowlog-log-slower-than 0 "
            + "--hash-max-listpack-entries 1 --list-max-listpack-size 2 --maxclients 500";
        _cluster[2].ClockSkew = TimeSpan.FromMilliseconds(300);
        _cluster.Form();
        _cluster[1].Connect().Pipeline("SCRIPT LOAD \"return 1\"", Library("b"), Library("a"), Library("c"),
            "FUNCTION DELETE b", Library("d"));
        _cluster[1].Connect().Pipeline("WATCH none", "MULTI", "DEL none", "EXEC"); // modified keys are now recorded
        _cluster.Converge();
        _cluster[3].Compact();
        _cluster[3].Restart();
        _cluster.RunFor(1000);
        Listen(1, "SUBSCRIBE string");
        Listen(2, "PSUBSCRIBE *", "SSUBSCRIBE list", "SUBSCRIBE set");
        Listen(2, "HELLO 3", "CLIENT TRACKING ON BCAST");
        Listen(2, "MONITOR");
        _clients = [.. _cluster.Nodes.Select(node => node.Connect())];
        _clients[0].Call("CLIENT NO-TOUCH ON");
    }

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void EveryCommandRow_GivesAllNodesTheSameReplyAndState()
    {
        // Reads come first, because FUNCTION FLUSH and SCRIPT FLUSH remove what they should see.
        foreach (Command row in Workload.Table.Commands.SelectMany(command => command.Subcommands.Prepend(command))
            .OrderBy(command => command.EntersLog))
        {
            Compare(row.FullName, [.. CallsOf(row)], row.Handler is null ? [] : ["FLUSHALL", .. Values]);
        }

        AssertNoDifferences();
    }

    /// <summary>The generators supply the options and valid arguments that cannot be derived from a row.</summary>
    [Test]
    public void GeneratedCommands_GiveAllNodesTheSameReplyAndState()
    {
        foreach (CommandFamily family in AllFamilies.List)
        {
            _clients[0].Call("FLUSHALL");
            foreach (Request[] calls in Workload.Sample(family, pool: 0).Take(200).Chunk(10))
                Compare(family.Name, calls, setup: []);
        }

        AssertNoDifferences();
    }

    private static string Many(string word) => string.Join(' ', Enumerable.Range(0, 200).Select(i => $"{i} {word}"));

    private static string Library(string name) =>
        $"FUNCTION LOAD \"#!lua name={name}\\nredis.register_function('{name}', function() return 1 end)\"";

    /// <summary>The keys of the command's type, or all keys for a data command that has no single type.</summary>
    private static string[] KeysFor(Command row) => row.Handler is null ? ["string"]
        : row.Categories.HasFlag(AclCategories.Dangerous) ? Keys
        : row.Categories.HasFlag(AclCategories.String) ? ["string", "was-string"]
        : row.Categories.HasFlag(AclCategories.List) ? ["list", "was-list"]
        : row.Categories.HasFlag(AclCategories.Set) ? ["set", "was-set"]
        : row.Categories.HasFlag(AclCategories.Hash) ? ["hash", "was-hash"]
        : row.Categories.HasFlag(AclCategories.SortedSet) ? ["zset", "was-zset"]
        : row.Categories.HasFlag(AclCategories.Stream) ? ["stream"]
        : row.Categories.HasFlag(AclCategories.Geo) ? ["geo"]
        : Keys;

    private static IEnumerable<Request> CallsOf(Command row)
    {
        // Any other arguments would name a host, to which the leader would connect.
        if (row.Name is "replicaof" or "slaveof")
            return [new(row.Name, "NO", "ONE")];

        string[] name = row.FullName.Split('|');
        int least = Math.Abs(row.Arity) - name.Length;
        return (from key in KeysFor(row)
                from count in Enumerable.Range(least, row.Arity < 0 ? 2 : 1)
                from filler in (string[])[row.Name.EndsWith("scan", StringComparison.Ordinal) ? "0" : "1", "a"]
                select string.Join(' ', name.Concat(Enumerable.Repeat(filler, count).Prepend(key).Take(count))))
            .Distinct().Select(Request.Parse);
    }

    private static Request Prefixed(Request call, params string[] words) =>
        new([.. words.Select(Encoding.Latin1.GetBytes), .. call.Args]);

    private void Listen(int node, params string[] lines)
    {
        SimulatedClient client = _cluster[node].Connect();
        client.Pipeline(lines);
        client.Received = static _ => { };
    }

    /// <summary>The requests that make all nodes store the reply to a call. The last of each gets that reply.</summary>
    private IEnumerable<Request[]> FormsOf(Request call)
    {
        yield return [Prefixed(call, "RAFT.ONCE", $"t{++_tokens}", "EVAL", Script, "0")];

        Command? row = Workload.Table.Find(call.Args[0]);
        if (row is { Subcommands.Count: > 0 } && call.Args.Length > 1)
            row = Workload.Table.FindSubcommand(row, call.Args[1]);

        // Without an entry of its own, a command ignores its token. Only in a transaction is its reply stored.
        if (row is { EntersLog: true } and not LocalCommand && !row.Has(CommandFlags.Blocking))
            yield return [Prefixed(call, "RAFT.ONCE", $"t{++_tokens}")];

        bool endsQueue = row is LocalCommand { IsNeverQueued: true } || row == PeerHandshake.Row
            || call.Name is "exec" or "discard";
        if (!endsQueue)
            yield return [new("MULTI"), new("RAFT.ONCE", $"t{++_tokens}"), call, new("DEL", "none"), new("EXEC")];
    }

    private void Compare(string name, Request[] calls, string[] setup)
    {
        _clients[0].Pipeline(setup);
        _cluster.RunFor(1100); // the stored replies expire, and the keys become idle
        _clients[1].Call($"TOUCH {string.Join(' ', Keys)}");
        _cluster.Converge();
        RaftHost reloaded = _cluster[3].Server.Host;
        _cluster[3].Post(() => reloaded.ApplyLoop.Post(reloaded.ReloadData));
        _cluster.RunFor(1);

        // One node's client runs the requests. The others repeat them, and get what their own node has stored.
        Request[][] forms = [.. calls.SelectMany(FormsOf)];
        string[][] replies = [.. Enumerable.Range(_tokens, 3).Select(i => RepliesAt(_clients[i % 3], forms))];
        foreach ((int i, Request[] form) in forms.Index())
        {
            if (replies.Any(atNode => atNode[i] != replies[0][i]))
                _differences.TryAdd(name, $"{form[form.Length / 2]}: {string.Join(" | ", replies.Select(r => r[i]))}");
        }

        _cluster.Converge();
        if (_cluster.Nodes.DistinctBy(node => StateDigest.Of(node.Server.Context)).Count() > 1)
            _differences.TryAdd(name, $"the digests differ after {string.Join("; ", calls.AsEnumerable())}");
    }

    private static string[] RepliesAt(SimulatedClient client, Request[][] forms)
    {
        client.Send(forms.SelectMany(form => form));
        string[] replies = [.. forms.Select(form => Array.ConvertAll(form, _ => client.Read())[^1])];
        client.Call("SELECT 0");
        return replies;
    }

    private void AssertNoDifferences()
    {
        Assert.That(_differences.Keys, Is.Empty, string.Join('\n', _differences));
        Assert.That(_clients[0].Call("RAFT.COMPARE"),
            Does.StartWith("[outcome, equal").And.Contain("agreeing, [1, 2, 3]"));
    }
}
