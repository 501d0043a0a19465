using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Rdb;

namespace Redis.Server.Tests.Engine.Once;

/// <summary>What entries with a token (RAFT.ONCE) do to the replicated state.</summary>
internal sealed class OnceTokenTests
{
    private static readonly RequestHeaders WithToken = new() { ReplyVersion = 2, Token = [.. "t"u8] };

    private const string OfAnother = "-ERR the token belongs to another request";
    private const string ReadsSecret = "RAFT.ONCE t EVAL \"return redis.call('GET', 'secret')\" 0";

    private LocalExecutor _node = null!;

    [SetUp]
    public void Start() => _node = new LocalExecutor();

    [TearDown]
    public void Stop() => _node.Dispose();

    [TestCase("'XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 1, 'STREAMS', 's', '>'")]
    [TestCase("'XGROUP', 'CREATECONSUMER', 's', 'g', 'new'")]
    [TestCase("'XGROUP', 'SETID', 's', 'g', '$'")]
    [TestCase("'XSETID', 's', '9-9'")]
    [TestCase("'PUBLISH', 'channel', 'message'")]
    [TestCase("'FLUSHALL'")]
    public void AScriptWithAnEffect_KeepsItsAnswer_WhateverErrorThatIs(string call)
    {
        Ask("XADD s 1-1 a b");
        Ask("XGROUP CREATE s g 0");
        string request =
            $"RAFT.ONCE t EVAL \"redis.call({call}) return redis.error_reply('BUSY ' .. redis.call('TIME')[1])\" 0";
        string first = Ask(request);
        _node.Now += 5000;
        Assert.That(first, Does.StartWith("-BUSY "));
        Assert.That(Ask(request), Is.EqualTo(first));
    }

    [Test]
    public void AScriptThatOnlyReads_MayAskForARetry()
    {
        const string request = "RAFT.ONCE t EVAL \"return redis.call('GET', 'k') or redis.error_reply('BUSY yet')\" 0";
        Assert.That(Ask(request), Is.EqualTo("-BUSY yet"));
        Ask("SET k v");
        Assert.That(Ask(request), Is.EqualTo("$v"));
    }

    [TestCase(null, ReadsSecret)]
    [TestCase("owner", ReadsSecret)]
    [TestCase(null, "RAFT.ONCE t SORT public BY nosort GET sec*")]
    [TestCase(null, "RAFT.ONCE t FCALL peek 0")]
    public void AnAnswerAboutUndeclaredKeys_IsReturnedOnlyToItsUser(string? owner, string request)
    {
        Ask("SET secret hidden");
        Ask("RPUSH public ret");
        _node.Run("FUNCTION", "LOAD",
            "#!lua name=l\nredis.register_function('peek', function() return redis.call('GET', 'secret') end)");
        _node.Caller = owner is null ? null : (owner, "on ~* +@all -keys");
        Assert.That(Ask(request), Does.Contain("hidden"));
        _node.Caller = ("guest", "on ~public* +@all");
        Assert.That(Ask(request), Is.EqualTo(OfAnother));
        _node.Caller = owner is null ? null : (owner, "on >changed ~* +@all -keys -flushall");
        Assert.That(Ask(request), Does.Contain("hidden"));
    }

    [Test]
    public void LongRequestsThatDifferInTheMiddle_AreDistinguished([Values] bool isTransaction)
    {
        string Send(char middle)
        {
            Request set = new("SET", "k", new string('x', 20_000) + middle + new string('x', 20_000));
            _node.ApplyPayload(isTransaction
                ? WithToken.Wrap(TransactionPayload.Build([TestClient.Encode(set)]))
                : TestClient.Encode(new Request(["RAFT.ONCE"u8.ToArray(), "t"u8.ToArray(), .. set.Args])));
            return Encoding.ASCII.GetString(_node.Writer.Written);
        }

        Assert.That(Send('a'), Does.Contain("+OK"));
        Assert.That(Send('b'), Does.StartWith(OfAnother));
        Assert.That(Send('a'), Does.Contain("+OK"));
    }

    [Test]
    public void ATokenWithTheSameHash_GetsNoReplyOfAnother()
    {
        StoredReplies replies = _node.Databases.StoredReplies;
        OnceRequest request = new("a"u8, fingerprint: 1, slot: 0, version: 2);
        replies.Add(request, "+OK\r\n"u8, _node.Now + 1000);

        Assert.That(replies.TryFind("a"u8, request.Hash, _node.Now, out _));
        Assert.That(replies.TryFind("b"u8, request.Hash, _node.Now, out _), Is.False);
    }

    [Test]
    public void ASnapshotWithDamagedTokens_IsRefused() => Assert.That(
        () => new StoredRepliesPart(_node.Databases).Restore(new RdbExtras { { "raft-once", [1, 2, 3] } }),
        Throws.InstanceOf<FormatException>());

    [Test]
    public void AnAnswerFromBeforeTheUpgrade_IsStillFound()
    {
        string[] append = ["RAFT.ONCE", "long", "APPEND", "k", new string('x', 40_000)];
        const string script = "RAFT.ONCE script EVAL \"return redis.call('INCR', 'n')\" 0";
        foreach (int version in (int[])[GroupVersion.StrictTokens - 1, GroupVersion.StrictTokens])
        {
            _node.Version = version;
            Assert.That((_node.Run(append).AsString, Ask(script)), Is.EqualTo(("40000", ":1")));
        }
    }

    [TestCase("SELECT 3", "*1\r\n+OK\r\n", ExpectedResult = 3)]
    [TestCase("SELECT -1", "*1\r\n-ERR\r\n", ExpectedResult = 1)]
    [TestCase("SELECT 3;GET k;SELECT 99", "*3\r\n+OK\r\n$1\r\n+\r\n-ERR\r\n", ExpectedResult = 3)]
    [TestCase("EXEC NX k;GET k;SELECT 3", "*2\r\n$-1\r\n+OK\r\n", ExpectedResult = 3)]
    [TestCase("EXEC NX k;SELECT 3", "*-1\r\n", ExpectedResult = 1)]
    [TestCase("SELECT 3", "", ExpectedResult = 1)]
    public int ARepeatedTransaction_SelectsOnlyWhatItSelectedFirst(string commands, string answer) =>
        new PayloadCommands(new CommandTable([.. ReplicatedCommands.Rows, .. Redis.Server.Frontend.Commands.ConnectionCommands.Rows]))
            .DatabaseAfter(
                TransactionPayload.Build([.. commands.Split(';').Select(line => TestClient.Encode(Request.Parse(line)))]),
                Encoding.ASCII.GetBytes(answer), before: 1);

    [TestCase(GroupVersion.Once)]
    [TestCase(GroupVersion.Newest)]
    public void AnEntryAboutANegativeDatabase_DoesNothing(int version)
    {
        _node.Version = version;
        _node.ApplyPayload(new RequestHeaders { Database = -1 }.Wrap(TestClient.Encode(new Request("SET", "k", "v"))));
        Assert.That(Encoding.ASCII.GetString(_node.Writer.Written), Is.EqualTo("-ERR DB index is out of range\r\n"));
        Assert.That(_node.Databases.Count, Is.Zero);
    }

    /// <summary>Redis accepts any byte after a CR, and such a request enters the log unchanged.</summary>
    [Test]
    public void AnEntryWithoutLineFeeds_IsApplied()
    {
        _node.ApplyPayload("*3\rx$3\r\nSET\r\n$1\rxk\rx$1\rxv\rx"u8.ToArray());
        Assert.That(Ask("GET k"), Is.EqualTo("$v"));
    }

    [TestCase(GroupVersion.StrictTokens, true)]
    [TestCase(GroupVersion.StrictTokens - 1, false)]
    public void AShorterRetention_FreesAnswersThatAreStoredAlready(int version, bool frees)
    {
        _node.Version = version;
        Ask("RAFT.ONCE t INCR n");
        _node.ApplyPayload(
            (byte[])[EntryPayload.Options, .. DataOptionsCodec.Encode(_node.Options with { OnceRetention = 1000 })]);
        _node.Tick(_node.Now + 999);
        Assert.That(Ask("RAFT.ONCE t INCR n"), Is.EqualTo(":1"));
        _node.Tick(_node.Now + 2);
        Assert.That(_node.Databases.StoredReplies.MemoryBytes == 0, Is.EqualTo(frees));
        Assert.That(Ask("RAFT.ONCE t INCR n"), Is.EqualTo(frees ? ":2" : ":1"));
    }

    /// <summary>A reply that one node may truncate must not use up the random numbers of a later write.</summary>
    [TestCase(GroupVersion.StrictTokens - 1, false, ExpectedResult = true)]
    [TestCase(GroupVersion.StrictTokens, false, ExpectedResult = false)]
    [TestCase(GroupVersion.StrictTokens, true, ExpectedResult = true)]
    public bool InOldLogs_ARandomReply_ChangesTheNextPop_UnlessItMayBeTruncated(int version, bool isScript)
    {
        string PopAfter(int draws)
        {
            using LocalExecutor node = new() { Version = version };
            node.Run(["SADD", "s", .. Enumerable.Range(0, 100).Select(member => $"{member}")]);
            node.ApplyPayload(isScript
                ? TestClient.Encode(new Request(
                    "EVAL", $"redis.call('SRANDMEMBER', 's', -{draws}) redis.call('SPOP', 's', 5)", "0"))
                : WithToken.Wrap(TransactionPayload.Build(
                    [TestClient.Encode(Request.Parse($"SRANDMEMBER s -{draws}")),
                        TestClient.Encode(Request.Parse("SPOP s 5"))])));
            Assert.That(ReplyText.Of(node.Run("SCARD", "s")), Is.EqualTo(":95"));
            return ReplyText.Of(node.Run("SMEMBERS", "s"));
        }

        return PopAfter(10) != PopAfter(20);
    }

    [Test]
    public void TheOomError_MentionsStoredAnswers_WhenTheyAreSignificant()
    {
        _node.Run("RPUSH", "jobs", new string('j', 200_000));
        _node.IsOutOfMemory = true;
        Assert.That(Ask("RAFT.ONCE a SET k v"), Is.EqualTo("-OOM command not allowed when used memory > 'maxmemory'."));
        _node.Run("RAFT.ONCE", "take", "LPOP", "jobs");
        Assert.That(Ask("RAFT.ONCE a SET k v"), Does.StartWith("-OOM ").And.Contain("once-retention"));
    }

    [Test]
    [Category("Long")]
    public void AnUnboundedAnswer_IsCutOff()
    {
        _node.Run("SADD", "set", new string('m', 1_000_000));
        byte[] entry = WithToken.Wrap(TransactionPayload.Build(
            [TestClient.Encode(new Request("SRANDMEMBER", "set", "-1000000")), TestClient.Encode(new Request("INCR", "n"))]));
        for (int time = 0; time < 2; time++)
        {
            _node.ApplyPayload(entry);
            Assert.That(Encoding.ASCII.GetString(_node.Writer.Written), Does.StartWith("-ERR it was done, but"));
        }

        Assert.That(Ask("GET n"), Is.EqualTo("$1"));
    }

    private string Ask(string line) => ReplyText.Of(_node.Run(Request.Parse(line)));
}
