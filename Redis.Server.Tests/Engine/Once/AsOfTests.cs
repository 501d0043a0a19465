using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Protocol;
using Redis.Server.Tests.Oracle.Families;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Once;

/// <summary>Reads of the state before a token's request, which the journal restores.</summary>
internal sealed class AsOfTests
{
    private const string Lost = "-ASOFLOST this node does not know that earlier state";
    private const string Refused = "-ASOFWRITE an earlier state cannot be changed";

    private static readonly string Large = new('x', 3000);

    private JournalEngine _node = null!;

    private static IEnumerable<string> Families => AllFamilies.List.Select(family => family.Name);

    [SetUp]
    public void Start() => _node = new JournalEngine();

    [TearDown]
    public void Stop() => _node.Dispose();

    /// <summary>Where no value is kept, a command that changes one without a mark gives a wrong reply.</summary>
    [Test]
    public void AGeneratedRead_GetsItsReplyOfThen_UnlessItsValueWasLarge(
        [ValueSource(nameof(Families))] string family, [Values] bool keepsValues)
    {
        const int Lag = 8;
        _node.Journal.MaxValueBytes = keepsValues ? _node.Journal.MaxValueBytes : 0;
        Random random = new(1);
        Request[] requests = Workload.Sample(AllFamilies.List.Single(one => one.Name == family), pool: 0);
        Queue<Moment> moments = new();
        List<Request> reads = [];
        int answered = 0;
        foreach ((int number, Request request) in requests.Index())
        {
            if (RowOf(request) is not { } row)
                continue;

            if (!row.EntersLog && !row.MayWait(RequestParser.ArgsOf(JournalEngine.Encode(request))))
            {
                reads.Add(request);
                continue;
            }

            string[] keys = [.. KeysNow().Concat(request.Args.Skip(1).Take(2).Select(Encoding.Latin1.GetString))];
            reads.AddRange(keys.SelectMany(ProbesOf));
            moments.Enqueue(new Moment($"t{number}", HasLargeValue(),
                [.. reads.Where(IsRepeatable).Select(read => (read, _node.Read(read)))]));
            reads.Clear();
            _node.Write($"t{number}", request);
            if (request.Name is "flushall" or "flushdb" or "swapdb")
                moments.Clear();

            _node.Now += random.Next(20, 400);
            if (random.Next(5) == 0 && keys is [var first, ..])
                _node.Write($"e{number}", new Request("PEXPIRE", first, $"{random.Next(1, 900)}"));

            if (moments.Count > random.Next(Lag))
                answered += Compare(moments.Dequeue(), mayLose: !keepsValues);
        }

        Assert.That(answered, Is.GreaterThan(20));
    }

    [TestCase("SET k v", "GET k", "DEL k", "v")]
    [TestCase("SET other v", "GET k", "SET k v", "nil")]
    [TestCase("RPUSH k a b", "LRANGE k 0 -1", "DEL k", "[a, b]")]
    [TestCase("SET k v PX 5000", "PTTL k", "PERSIST k", "5000")]
    [TestCase("HSETEX k PX 50 FIELDS 1 f v", "HGETALL k", "SET other v", "[f, v]")]
    [TestCase("XADD k 1 f v", "XRANGE k - +", "XDEL k 1", "[[1-0, [f, v]]]")]
    [TestCase("SET k v", "EVAL \"return redis.call('GET', 'k')\" 0", "DEL k", "v")]
    [TestCase("SET k v", "EVAL \"return redis.pcall('DEL', 'k')\" 0", "DEL k", Refused)]
    [TestCase("SET k v", "INCR n", "DEL k", Refused)]
    [TestCase("SET k v", "XREAD BLOCK 1 STREAMS s $", "DEL k", Refused)]
    [TestCase("SET k v", "DBSIZE", "PUBLISH c m", "1")]
    [TestCase("SET k v", "DBSIZE", "DEL k", Lost)]
    [TestCase("SET k v", "EVAL \"return redis.call('KEYS', '*')\" 0", "DEL k", Lost)]
    [TestCase("SET k v", "OBJECT IDLETIME k", "DEL k", Lost)]
    [TestCase("SET k v", "GET k", "FLUSHALL", Lost)]
    [TestCase("SET k v", "GET k", "SWAPDB 0 1", Lost)]
    [TestCase("SET k v", "FCALL f 0", "FUNCTION FLUSH", Lost)]
    [TestCase("SET k v", "SCRIPT EXISTS x", "SCRIPT LOAD return", Lost)]
    [TestCase("SET k v", "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0", "SCRIPT LOAD \"return 1\"",
        "-NOSCRIPT No matching script. Please use EVAL.")]
    public void ARead_SeesTheStateBeforeTheWrite(string setup, string read, string write, string expected)
    {
        _node.Run(setup);
        _node.Write("t", write);
        _node.Now += 1000;
        _node.Run("DEL later");

        Assert.That(_node.ReadAsOf("t", read), Is.EqualTo(expected));
    }

    [Test]
    public void KeysThatAReadFindsWhileItRuns_AreOldToo_AndThoseOfOtherDatabasesStayApart()
    {
        _node.Run("RPUSH ids 1", "SET name1 old");
        _node.Write("t", "MOVE name1 1");
        _node.Run("SET name1 new");

        Assert.That(_node.ReadAsOf("t", "SORT_RO ids GET name*"), Is.EqualTo("[old]"));
        _node.Database = 1;
        Assert.That(_node.ReadAsOf("t", "GET name1"), Is.EqualTo("nil"));
    }

    [TestCase("EXPIRE k 100", true)]
    [TestCase("GETEX k PERSIST", true)]
    [TestCase("SETNX k other", true)]
    [TestCase("SETRANGE k 0 y", false)]
    [TestCase("DEL k", false)]
    [TestCase("EVAL \"redis.call('EXPIRE', 'k', 9) redis.call('SET', 'o', 1) redis.call('APPEND', 'k', 1)\" 0", false)]
    public void ALargeValue_IsKnownUntilItChanges(string write, bool isKnown)
    {
        _node.Run($"SET k {Large} EX 50");
        _node.Write("t", write);

        Assert.That((_node.ReadAsOf("t", "GET k"), _node.ReadAsOf("t", "TTL k")),
            Is.EqualTo(isKnown ? (Large, "50") : (Lost, Lost)));
    }

    [Test]
    public void AtItsLimit_TheJournalLosesValuesFirst_AndThenTokens()
    {
        const int Limit = 1 << 20;
        _node.Journal.SetLimit(Limit);
        _node.Run("SET changed old", "SET unchanged old");
        _node.Write("t", "DEL changed");

        _node.Run(Enumerable.Repeat($"SET filler {new string('x', 1000)}", 1000));
        Assert.That(_node.ReadAsOf("t", "GET changed"), Is.EqualTo(Lost));
        Assert.That(_node.ReadAsOf("t", "GET unchanged"), Is.EqualTo("old"));

        _node.Run(Enumerable.Repeat("INCR n", 10_000));
        _node.Write("u", "INCR n");
        Assert.That(_node.ReadAsOf("t", "GET unchanged"), Is.EqualTo(Lost));
        Assert.That(_node.ReadAsOf("u", "GET n"), Is.EqualTo("10000"));
        Assert.That(_node.Journal.Bytes, Is.LessThanOrEqualTo(Limit));
    }

    /// <summary>Each entry has three items, so that some entries lie in two chunks.</summary>
    [Test]
    public void FromAnyPositionThatItCovers_TheJournalHasEachChange([Values(256 << 10, 1536 << 10)] int limit)
    {
        const int Entries = 6000;
        _node.Journal.SetLimit(limit);
        _node.Write("t", "SET k v");
        _node.Run(Enumerable.Range(2, Entries - 1).Select(index => $"MSET a{index} v b{index} v"));

        int covered = 0;
        for (int index = 1; index < Entries; index++)
        {
            if (_node.Journal.FindEndOfEntry(index, _node.Now, appliedIndex: Entries) is not { } point)
                continue;

            PastState past = new(_node.Journal, point);
            bool IsBroken(string key) => past.FindBreakOfWatch(0, Encoding.ASCII.GetBytes(key)) != long.MaxValue;
            if (!IsBroken($"a{index + 1}") || !IsBroken($"b{index + 1}") || IsBroken($"b{index}"))
                Assert.Fail($"A watch from the entry {index} is misjudged.");

            covered++;
        }

        Assert.That(covered, Is.InRange(1000, Entries - 1000));
    }

    [Test]
    public void ALargeValue_IsFollowedThroughManyChangesOfItsExpiry()
    {
        _node.Run($"SET k {Large}");
        _node.Write("t", "EXPIRE k 100");
        _node.Run(Enumerable.Repeat("EXPIRE k 100", 10_000));
        Assert.That(_node.ReadAsOf("t", "STRLEN k"), Is.EqualTo("3000"));

        _node.Run("APPEND k x", "EXPIRE k 100");
        Assert.That(_node.ReadAsOf("t", "STRLEN k"), Is.EqualTo(Lost));
    }

    [Test]
    public void TheJournal_TakesMemoryOnlyFromATokenUntilTenMinutesLater()
    {
        _node.Run("SET k v");
        Assert.That(_node.Journal.Bytes, Is.Zero);
        _node.Write("t", "SET k w");
        Assert.That(_node.Journal.Bytes, Is.Positive);

        _node.Now += 600_001;
        _node.Run("SET k x");
        Assert.That(_node.Journal.Bytes, Is.Zero);
    }

    [Test]
    public void AsAnEntry_ItDoesNothing()
    {
        _node.Write("t", "SET k v");
        Assert.That(_node.Apply(JournalEngine.AsOf("t", new Request("DEL", "k"))), Is.EqualTo(Lost));
        Assert.That(_node.Read(new Request("GET", "k")), Is.EqualTo("v"));
    }

    private static IEnumerable<Request> ProbesOf(string key) =>
    [
        new("DUMP", key), new("PTTL", key), new("OBJECT", "ENCODING", key),
        new("HPTTL", key, "FIELDS", "2", "a", "b"), new("XINFO", "STREAM", key, "FULL"),
    ];

    private static bool IsRepeatable(Request read) => !read.Name.Contains("rand", StringComparison.Ordinal);

    private Command? RowOf(Request request)
    {
        CommandArgs args = RequestParser.ArgsOf(JournalEngine.Encode(request));
        return _node.Context.Table.Lookup(args) is { Handler: not null } row && row.Accepts(args.Count) ? row : null;
    }

    private string[] KeysNow()
    {
        Keyspace keyspace = _node.Context.Databases[0];
        return [.. Enumerable.Range(0, keyspace.Count).Select(i => Encoding.Latin1.GetString(keyspace.KeyAt(i)))];
    }

    private bool HasLargeValue()
    {
        Keyspace keyspace = _node.Context.Databases[0];
        return Enumerable.Range(0, keyspace.Count).Any(i => keyspace.CountedBytesAt(i) > 1024);
    }

    /// <summary>Returns the number of reads that were answered.</summary>
    private int Compare(Moment moment, bool mayLose)
    {
        int answered = 0;
        foreach ((Request read, string expected) in moment.Reads)
        {
            string reply = _node.ReadAsOf(moment.Token, read);
            bool isHardCase = read.Name is "keys" or "scan" or "dbsize" or "fcall_ro" or "function" or "script"
                || (read.Name == "object" && !Ascii.EqualsIgnoreCase(read.Args[1], "encoding"u8));
            if (reply == Lost && (mayLose || isHardCase || moment.HasLargeValue))
                continue;

            Assert.That(reply, Is.EqualTo(expected), $"{read} before {moment.Token}");
            answered++;
        }

        return answered;
    }

    private sealed record Moment(string Token, bool HasLargeValue, (Request Read, string Reply)[] Reads);
}
