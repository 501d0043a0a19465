using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// The data that three nodes of a release had stored when they were killed opens intact in this build. make.sh created
/// the archives up to 0.2.0.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class ReleaseTests() : FreshCluster(0, [.. TestCluster.ProductTiming, "--enable-debug-command", "yes"])
{
    private const int FirstPort = 10_971; // members know each other by their addresses
    private const string DigestOf040 = "+6498bf30aa0a6f5354afdf1bfb94445c519e2b0f"; // as that release computes it
    private const string DigestOf050 = "+5888a62685cdd201995409b68be2922b0e2f402a";
    private const string DigestOf060 = "+17b72ac696e84abd4bffaf3d0e09651098e12fad";
    private const string DigestOf070 = "+8725da0bee39bbc8fb539bc6b8da977a56e32cb2";
    private const string DigestOf080 = "+0281f4b2dcc443d0c2648c99542bb00788eff3d7";
    private const string DigestOf090 = "+c055729614ab358f2953a82ec7364162d39d74ed";
    private const string DigestOf0100 = "+51f52b570fb8998cc2dfba085695d1fa592d4876";
    private const string DigestOf0110 = "+292a815e41ca54023fa3b966ab5c57edea9603ef";
    private const string DigestOf0120 = "+6ad1fe2f4ed88a6710e9f8d9a1495465ef91de02";
    private const string DigestOf0130 = "+d85592ba1bd2d2b90c4a5266e1411e7afa93ccc3";
    private const string DigestOf0140 = "+2e2ca57e027dd62390d415996acb579b68b681b8";
    private const string DigestOf0150 = "+c869b4b44702e34d8b4a5fb286342d79c136ce34";
    private const string SeenBy0110 = "$3/49c1e4 64/5c4f16 62/dd0b08 200/5c4f16 600/5c4f16 64/5c4f16 1/148 4098 2";
    private const string Known = "7b0b00926452febb629166835c95133343f15b42";

    private static readonly (string Command, string Reply)[] Reads =
    [
        ("DBSIZE", ":17"),
        ("GET string", "$value behind"),
        ("GET number", "(nil)"),
        ("PEXPIRETIME expires", ":4102444800000"),
        ("GETRANGE long 2999 -1", "$\0end"),
        ("GETBIT bits 77", ":1"),
        ("PFCOUNT estimate", ":3"),
        ("LRANGE list 0 -1", "[$front, $a, $1, $-70000, $two words]"),
        ("SMEMBERS integers", "[$1, $2, $300000]"),
        ("SMISMEMBER words x y z other", "[:1, :1, :1, :0]"),
        ("ZRANGE scores 0 -1 WITHSCORES", "[$least, $-inf, $one, $1, $more, $2.5]"),
        ("GEOHASH places Palermo", "[$sqc8b49rny0]"),
        ("HGETALL hash", "[$field, $value, $number, $7]"),
        ("HPEXPIRETIME times FIELDS 2 stays goes", "[:-1, :4102444800000]"),
        ("OBJECT ENCODING times", "$listpackex"),
        ("LINDEX many 599", "$600"),
        ("HLEN large", ":601"),
        ("HPEXPIRETIME large FIELDS 3 f1 f2 f600", "[:4102444800123, :-1, :4102444800123]"),
        ("SCARD members", ":600"),
        ("ZRANK ranks r600", ":599"),
        ("GET behind", "$1"),
        ("FCALL twice 0 21", ":42"),
        ($"EVALSHA {Known} 0", "$known"),
        ("ACL DRYRUN ann get abc", "+OK"),
    ];

    /// <summary>Stored in database 5 by the releases that have several databases.</summary>
    private static readonly (string Command, string Reply)[] LaterReads =
    [
        ("SELECT 5", "+OK"),
        ("DBSIZE", ":2"),
        ("GET string", "$of database 5"),
        ("XRANGE stream - +", "[[$1-1, [$field, $value]], [$2-1, [$field, $later]], [$4-1, [$field, $behind]]]"),
        ("XPENDING stream group", "[:1, $1-1, $1-1, [[$consumer, $1]]]"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf040 =
    [
        ("GET v5:random", "$407760 member32 field2 field8 datanamebig 2586 raw 3"),
        ("GET v4:random", "$627990m595namedatam559bigz842"),
        ("GET v5:count", "$41"),
        ("LRANGE v5:returned 0 -1", "[$job]"),
        ("LRANGE v5:queue 0 -1", "[$second]"),
        ("CONFIG GET notify-keyspace-events", "[$notify-keyspace-events, $xE]"),
        ("RAFT.ONCE later INCR v4:visits", ":2"),
        ("RAFT.ONCE five INCR v5:visits", ":1"),
        ("RAFT.ONCE piped INCR v5:visits", ":2"),
        ("RAFT.ONCE last INCR v5:visits", ":3"),
        ("AUTH v5 five", "+OK"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf050 =
    [
        ("EXISTS v6:log:cache17 v6:log:cache18 v6:log:cache19 v6:snap:cache17", ":4"),
        ("EXISTS v6:log:cache16 v6:snap:cache16 v6:refused v6:huge v6:skipped:throw", ":0"),
        ("LLEN v6:log:full", ":6"),
        ("GET v6:log:random", "$481909 744526 342702 acb 3650"),
        ("MGET v6:snap:metered v6:log:metered", "[$2830, $2830]"),
        ("ZRANGE v6:log:pops 0 -1", "[$c]"),
        ("LRANGE v6:reserved 0 -1", "[$job]"),
        ("CONFIG GET maxmemory", "[$maxmemory, $67108864]"),
        ("CONFIG GET maxmemory-policy", "[$maxmemory-policy, $volatile-ttl]"),
        ("CONFIG GET maxmemory-samples", "[$maxmemory-samples, $5]"),
        ("CONFIG GET timeout", "[$timeout, $0]"),
        ("RAFT.ONCE six-snap INCR v6:visits", ":1"),
        ("RAFT.ONCE six-log INCR v6:visits", ":2"),
        ("AUTH v6 six", "+OK"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf060 =
    [
        ("DBSIZE", ":669"),
        ("EVAL return#redis.call('keys','v7:log:cache*') 0", ":47"),
        ("KEYS v7:snap:cache*", "[]"),
        ("ZCARD v7:snap:lex", ":11"),
        ("ZCARD v7:log:lex", ":14"),
        ("CONFIG GET maxmemory", "[$maxmemory, $0]"),
        ("CONFIG GET maxmemory-policy", "[$maxmemory-policy, $volatile-ttl]"),
        ("RAFT.ONCE seven-snap INCR v7:visits", ":1"),
        ("RAFT.ONCE seven-log INCR v7:visits", ":2"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf070 =
    [
        ("DBSIZE", ":795"),
        ("LLEN v8:log:times", ":41"),
        ("LINDEX v8:log:times 0", "$1798719031722100"),
        ("LINDEX v8:log:times -1", "$1798719031759100"),
        ("MGET v8:snap:guest v8:log:guest", "[$1, $1]"),
        ("CONFIG GET replica-priority", "[$replica-priority, $80]"),
        ("RAFT.ONCE eight-snap INCR v8:visits", ":1"),
        ("RAFT.ONCE eight-log INCR v8:visits", ":2"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf080 =
    [
        ("DBSIZE", ":883"),
        ("LLEN v9:log:times", ":601"),
        ("LINDEX v9:log:times 0", "$1798762117510750"),
        ("LINDEX v9:log:times -1", "$1798762117851670"),
        ("XLEN v9:log:short", ":20"),
        ("XLEN v9:log:nodes", ":705"),
        ("XLEN v9:log:bytes", ":1311"),
        ("XLEN v9:log:stalled", ":5"),
        ("XLEN v9:changes", ":212"),
        ("GET v9:log:full", "$63"),
        ("CONFIG GET change-stream", "[$change-stream, $v9:changes]"),
        ("RAFT.ONCE nine-snap INCR v9:visits", ":1"),
        ("RAFT.ONCE nine-log INCR v9:visits", ":2"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf090 =
    [
        ("DBSIZE", ":913"),
        ("LINDEX r9:log:claims 0", "$ann 129 1 3df6b0c6253d; bob 0 1 da39a3ee5e6b; cy 0 1 da39a3ee5e6b"),
        ("LINDEX r9:log:claims -1", "$ann 1190 1 69a3342896d2; bob 422 1 151c6cc6e781; cy 366 1 e24b83ace9fe"),
        ("XLEN r9:log:ordered", ":4"),
        ("XLEN r9:log:unordered", ":5"),
        ("LRANGE r9:log:lua 2 3", "[$a d, $4 4]"),
        ("GET r9:log:failed", "$kept"),
        ("LINDEX r9:log:rights -1", "$OK:true denied:false denied:false 9"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE r9-snap INCR r9:visits", ":1"),
        ("RAFT.ONCE r9-log INCR r9:visits", ":2"),
        ("AUTH r9-log secret", "+OK"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf0100 =
    [
        ("DBSIZE", ":950"),
        ("LRANGE v10:nine:found 1 -1", "[$2/4 1cd58f7e, $4/4 aaa04136, $4/4 aaa04136, $120/120 bd99d561]"),
        ("LRANGE v10:log:found 1 -1", "[$4/4 aaa04136, $4/4 aaa04136, $4/4 aaa04136, $120/120 bd99d561]"),
        ("XLEN v10:log:unordered", ":5"),
        ("LRANGE v10:log:lua 0 -1", "[$called, $13, $item2]"),
        ("GET v10:log:calls", "$1"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE ten-log INCR v10:visits", ":3"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf0110 =
    [
        ("DBSIZE", ":1005"),
        ("GET v11:ten:seen", SeenBy0110),
        ("GET v11:snap:seen", SeenBy0110),
        ("GET v11:log:seen", SeenBy0110),
        ("HLEN v11:log:hash:600", ":600"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE eleven-ten incr v11:visits", ":1"),
        ("RAFT.ONCE eleven-log incr v11:visits", ":3"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf0120 =
    [
        ("DBSIZE", ":1020"),
        ("MGET v12:eleven:seen v12:snap:seen v12:log:seen", "[$1 0 1, $1 1 2, $1 1 2]"),
        ("EXISTS v12:eleven:restored", ":0"),
        ("HGETALL v12:log:restored", "[$a, $1, $b, $2]"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE kept-eleven INCR v12:visits", ":1"),
        ("RAFT.ONCE kept-log INCR v12:visits", ":3"),
        ("RAFT.ONCE released-eleven INCR v12:eleven:twice", ":1"), // group version 11 refused the release
        ("RAFT.ONCE released-snap INCR v12:snap:twice", ":3"),
        ("RAFT.ONCE released-log INCR v12:log:twice", ":3"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf0130 =
    [
        ("DBSIZE", ":1029"),
        ("MGET v12p:snap:count v12p:log:count v12p:log:watched", "[$6, $6, $yes]"),
        ("LRANGE v12p:log:jobs 0 -1", "[$c]"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE kept-v12p:snap INCR v12p:visits", ":1"),
        ("RAFT.ONCE kept-v12p:log INCR v12p:visits", ":2"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf0140 =
    [
        ("DBSIZE", ":1040"),
        ("MGET v13p:snap:n v13p:log:n", "[$3, $3]"), // each has five increments, of which fences stop two
        ("MGET v13p:snap:t v13p:log:t", "[$12, $12]"),
        ("HGETALL v13p:log:h", "[$f, $v]"),
        ("LRANGE v13p:log:q 0 -1", "[$b]"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE kept-v13p:snap INCR v13p:visits", ":1"),
        ("RAFT.ONCE kept-v13p:log INCR v13p:visits", ":2"),
    ];

    private static readonly (string Command, string Reply)[] ReadsOf0150 =
    [
        ("DBSIZE", ":1057"),
        ("MGET v14:snap:n v14:log:n", "[$1000, $1000]"),
        ("MGET v14:snap:f v14:log:f", "[$6, $6]"), // what each library has counted while it loaded
        ("MGET v14:snap:t v14:log:t", "[$1, $1]"),
        ("SCARD v14:log:u", ":4"),
        ("HGETALL v14:log:h", "[$a, $1, $b, $2]"),
        ("LRANGE v14:log:l 0 -1", "[$b, $c]"),
        ("XLEN v9:changes", ":216"),
        ("RAFT.ONCE kept-v14:snap INCR v14:visits", ":1"),
        ("RAFT.ONCE kept-v14:log INCR v14:visits", ":2"),
        ("AUTH v14:snap other", "+OK"),
        ("AUTH v14:log other", "+OK"),
    ];

    [TestCase(Released.V010, "af96c09d26cc103ca4e8dfd65b3ba69e7df7b6a2", false)]
    [TestCase(Released.V010Later, "9a54c48c06a105a469f109b567095ffa61a85a5e", true)]
    [TestCase(Released.V020, "edd10ecfba75eddcbee1b9fcecd8d3d156ad3e0d", true)]
    public async Task DataOfAReleasedVersion_OpensWhole(string commit, string digest, bool hasMore)
    {
        await UnpackAsync(commit);
        for (int i = 0; i < 3; i++)
            Cluster.Open($"{i + 1}", FirstPort + i);

        foreach (TestNode node in Cluster.Nodes)
        {
            await node.ReadyAsync();
            await Eventually.TrueAsync($"node {node.Address} to have all data",
                async () => await node.DigestAsync() == $"+{digest}");
        }

        using TestClient client = await (await Cluster.LeaderAsync()).ConnectAsync();
        foreach ((string command, string reply) in hasMore ? [.. Reads, .. LaterReads] : Reads)
            Assert.That(await client.AskAsync(command.Split(' ')), Is.EqualTo(reply), command);

        foreach (TestNode node in Cluster.Nodes)
        {
            using TestClient writer = await node.ConnectAsync();
            string key = $"new {node.Port}";
            Request[] requests = [new("WATCH", key), new("MULTI"), new("INCR", key), new("EXEC")];
            Assert.That(ReplyText.Of((await writer.PipelineAsync(requests))[^1]), Is.EqualTo("[:1]"));
        }
    }

    /// <summary>
    /// These nodes were upgraded from 0.2.0 to 0.3.0. Their log has a transaction with WATCH, a token, and a script
    /// that stores random choices, iteration order and MEMORY USAGE.
    /// </summary>
    [Test]
    public async Task TheLogOfRelease030_ReplaysToTheSameResults()
    {
        await StartUpgradedAsync(Released.V030);
        Assert.That(await Cluster.AssertAlikeAsync(), Is.EqualTo("+e7b99dfc9cb8802b3e7b0bd188c2cdb5147a4d9e"));
        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("GET", "v4:random"), Is.EqualTo("$627990m595namedatam559bigz842"));
            Assert.That(await node.AskAsync("RAFT.ONCE", "four", "INCR", "v4:visits"), Is.EqualTo(":1"));
            Assert.That(await node.AskAsync("RAFT.ONCE", "later", "INCR", "v4:visits"), Is.EqualTo(":2"));
            Assert.That(await node.AskAsync("AUTH", "v4", "four"), Is.EqualTo("+OK"));
        }
    }

    /// <summary>
    /// The nodes of 0.3.0, upgraded again. Two snapshots hold a reserved element, which the log puts back. The log also
    /// has shared entries, a waiter whose client is gone, and a script that stores encodings and the count of PUBLISH.
    /// </summary>
    [Test]
    public Task TheLogOfRelease040_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V040, DigestOf040, ReadsOf040, "v5:waiting");

    /// <summary>
    /// Upgraded once more. The log has evictions, writes that were refused for memory, a script that was stopped at its
    /// instruction limit, and a skipped entry.
    /// </summary>
    [Test]
    public Task TheLogOfRelease050_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V050, DigestOf050, ReadsOf050, "v6:waiting");

    /// <summary>
    /// Below group version 7, the nodes have not announced that option, so a file with fewer databases than the group's
    /// 16 must not count as an edit.
    /// </summary>
    [Test]
    public async Task TheRaiseOfRelease050_KeepsTheNumberOfDatabases()
    {
        await StartUpgradedAsync(Released.V050, "--databases", "8");
        await Eventually.TrueAsync("the new version",
            async () => await RollingUpgrade.VersionAsync(Cluster.Nodes[0]) == GroupVersion.Newest);
        await Cluster.Nodes[0].AskAsync("CONFIG", "SET", "timeout", "600"); // follows the announcements in the log

        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("COPY", "none", "none", "DB", "15"), Is.EqualTo(":0"));
    }

    /// <summary>
    /// Upgraded once more. The log ran at maxmemory: about half of its writes were refused, and others evicted keys.
    /// </summary>
    [Test]
    public Task TheLogOfRelease060_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V060, DigestOf060, ReadsOf060, "v7:none");

    /// <summary>Upgraded once more. The log has scripts that store TIME, and a learner that joins and leaves.</summary>
    [Test]
    public Task TheLogOfRelease070_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V070, DigestOf070, ReadsOf070, "v8:none");

    /// <summary>Upgraded once more. The replay must record, order and trim the stream of changes alike.</summary>
    [Test]
    public Task TheLogOfRelease080_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V080, DigestOf080, ReadsOf080, "v9:none");

    /// <summary>
    /// Upgraded once more. The log has claims of pending entries, idempotent producers, and scripts that store the
    /// order of tables and what ACL rules allow.
    /// </summary>
    [Test]
    public Task TheLogOfRelease090_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V090, DigestOf090, ReadsOf090, "r9:none");

    /// <summary>Upgraded once more. One node replays the raise to group version 10, which repairs streams.</summary>
    [Test]
    public Task TheLogOfRelease0100_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V0100, DigestOf0100, ReadsOf0100, "v10:none");

    /// <summary>Upgraded once more. One node replays the raise to group version 11, which packs expiries.</summary>
    [Test]
    public async Task TheLogOfRelease0110_ReplaysToTheSameResults()
    {
        await AssertReplayAsync(Released.V0110, DigestOf0110, ReadsOf0110, "v11:none");
        foreach (TestNode node in Cluster.Nodes)
        {
            foreach (string user in (string[])["v11-ten", "v11-snap", "v11-log"])
            {
                Assert.That(await node.AskAsync("AUTH", user, "old"), Does.StartWith("-WRONGPASS"), user);
                Assert.That(await node.AskAsync("AUTH", user, "secret"), Is.EqualTo("+OK"), user);
            }
        }
    }

    /// <summary>Upgraded once more. The log releases tokens before and after the raise to group version 12.</summary>
    [Test]
    public Task TheLogOfRelease0120_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V0120, DigestOf0120, ReadsOf0120, "v12:none");

    /// <summary>Upgraded once more. All its writes came through the proxy, with tokens and their releases.</summary>
    [Test]
    public Task TheLogOfRelease0130_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V0130, DigestOf0130, ReadsOf0130, "v12p:none");

    /// <summary>Upgraded once more. A node froze under a pipeline of the proxy, so the log has fences.</summary>
    [Test]
    public async Task TheLogOfRelease0140_ReplaysToTheSameResults()
    {
        await AssertReplayAsync(Released.V0140, DigestOf0140, ReadsOf0140, "v13p:none");
        Assert.That(await Tool.RunAsync(ExitCode.Success, "log", "show", Cluster.Nodes[0].Directory, "--grep", "v13p"),
            Does.Contain("RAFT.VOID 0 v13p:log:n"));
    }

    /// <summary>Upgraded once more. Node 3 replays the raise to group version 14.</summary>
    [Test]
    [Category("Smoke")]
    public Task TheLogOfRelease0150_ReplaysToTheSameResults() =>
        AssertReplayAsync(Released.V0150, DigestOf0150, ReadsOf0150, "v14:none");

    [Test]
    public async Task TheBackupOfRelease0140_IsRestored()
    {
        await UnpackAsync(Released.V0140);
        TestNode node = await Cluster.AddAsync("--once-retention", "1000000000");

        await Tool.RunAsync(ExitCode.Success, "restore", node.Address, "--from", Path.Combine(Cluster.Root, "backups"));

        Assert.That(await node.AskAsync("DBSIZE"), Is.EqualTo(":1035"));
        Assert.That(await node.AskAsync("MGET", "v13p:snap:n", "v13p:log:n"), Is.EqualTo("[$3, (nil)]"));
        Assert.That(await node.AskAsync("RAFT.ONCE", "kept-v13p:snap", "INCR", "v13p:visits"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task TheBackupOfRelease0130_IsRestored()
    {
        await UnpackAsync(Released.V0130);
        TestNode node = await Cluster.AddAsync("--once-retention", "1000000000");

        await Tool.RunAsync(ExitCode.Success, "restore", node.Address, "--from", Path.Combine(Cluster.Root, "backups"));

        Assert.That(await node.AskAsync("MGET", "v12p:snap:count", "v12p:log:count"), Is.EqualTo("[$6, (nil)]"));
        Assert.That(await node.AskAsync("RAFT.ONCE", "kept-v12p:snap", "INCR", "v12p:visits"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task TheBackupOfRelease0120_IsRestored_WithItsKeptTokensOnly()
    {
        await UnpackAsync(Released.V0120);
        TestNode node = await Cluster.AddAsync("--once-retention", "1000000000");

        await Tool.RunAsync(ExitCode.Success, "restore", node.Address, "--from", Path.Combine(Cluster.Root, "backups"));

        Assert.That(await node.AskAsync("MGET", "v12:snap:seen", "v12:log:seen"), Is.EqualTo("[$1 1 2, (nil)]"));
        Assert.That(await node.AskAsync("RAFT.ONCE", "kept-snap", "INCR", "v12:visits"), Is.EqualTo(":2"));
        Assert.That(await node.AskAsync("RAFT.ONCE", "released-snap", "INCR", "v12:snap:twice"), Is.EqualTo(":3"));
    }

    [Test]
    public Task TheArchiveOfRelease080_IsRestored_WithAResetInItsStreamOfChanges() =>
        AssertRestoredWithResetAsync(Released.V080, ReadsOf080);

    [Test]
    public Task TheArchiveOfRelease090_IsRestored_WithAResetInItsStreamOfChanges() =>
        AssertRestoredWithResetAsync(Released.V090, ReadsOf090);

    [Test]
    public Task TheArchiveOfRelease0100_IsRestored_WithAResetInItsStreamOfChanges() =>
        AssertRestoredWithResetAsync(Released.V0100, ReadsOf0100);

    [Test]
    public Task TheArchiveOfRelease0110_IsRestored_WithAResetInItsStreamOfChanges() =>
        AssertRestoredWithResetAsync(Released.V0110, ReadsOf0110);

    [TestCase(Released.V040, DigestOf040, "630", 61, "v5:last")]
    [TestCase(Released.V050, DigestOf050, "857", 78, "v6:last")]
    [TestCase(Released.V060, DigestOf060, "2067", 673, "v7:log:lex")]
    [TestCase(Released.V070, DigestOf070, "2271", 799, "v8:last")]
    public async Task TheArchiveOfARelease_IsRestoredToTheSameData(
        string commit, string digest, string lastWrite, int keysBefore, string lastKey)
    {
        await UnpackAsync(commit);
        TestNode node = await Cluster.AddAsync();
        string[] source = [node.Address, "--from", Path.Combine(Cluster.Root, "backups")];

        await Tool.RunAsync(ExitCode.Success, "restore", [.. source, "--until", "latest"]);
        Assert.That(await node.DigestAsync(), Is.EqualTo(digest));

        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", [.. source, "--before", lastWrite, "--replace"]),
            Does.Contain($": {keysBefore} keys"));
        Assert.That(await node.AskAsync("EXISTS", lastKey), Is.EqualTo(":0"));
    }

    private async Task AssertRestoredWithResetAsync(string commit, (string, string)[] reads)
    {
        await UnpackAsync(commit);
        TestNode node = await Cluster.AddAsync("--once-retention", "1000000000");

        await Tool.RunAsync(ExitCode.Success, "restore",
            node.Address, "--from", Path.Combine(Cluster.Root, "backups"), "--until", "latest");

        using TestClient client = await node.ConnectAsync();

        // This cluster records no changes, so the stream stops. It starts again when the backup's option is restored.
        Reply[] last = [.. (await client.CallAsync("XREVRANGE", "v9:changes", "+", "-", "COUNT", "2")).Elements];
        Assert.That(last.Select(ReplyText.Of), Has.All.Contains("$reset"));
        Assert.That(ReplyText.Of(last[1]), Does.Contain("$stop"));
        Assert.That(ReplyText.Of(last[0]), Does.Contain("$start"));
        await client.CallAsync("XDEL", "v9:changes", last[0].Elements[0].AsString, last[1].Elements[0].AsString);
        foreach ((string command, string reply) in reads)
            Assert.That(await client.AskAsync(command.Split(' ')), Is.EqualTo(reply), command);
    }

    private async Task AssertReplayAsync(string commit, string digest, (string, string)[] reads, string awaitedKey)
    {
        await StartUpgradedAsync(commit);
        await Eventually.TrueAsync("the new version",
            async () => await RollingUpgrade.VersionAsync(Cluster.Nodes[0]) == GroupVersion.Newest);
        Assert.That(await Cluster.AssertAlikeAsync(), Is.EqualTo(digest));
        foreach (TestNode node in Cluster.Nodes)
        {
            foreach ((string command, string reply) in reads)
                Assert.That(await node.AskAsync(command.Split(' ')), Is.EqualTo(reply), command);
        }

        TestNode first = Cluster.Nodes[0];
        await first.AskAsync("RPUSH", awaitedKey, "stays");
        await Eventually.TrueAsync("the element not to be served to the lost waiter",
            async () => await first.AskAsync("LRANGE", awaitedKey, "0", "-1") == "[$stays]");
    }

    private async Task StartUpgradedAsync(string commit, params string[] options)
    {
        await UnpackAsync(commit);
        for (int id = 1; id <= 3; id++)
        {
            Cluster.Place($"d{id}", 7410 + id).Start(
                ["--dbfilename", "r.rdb", "--raft.log-filename", "l.db", "--once-retention", "1000000000", .. options]);
        }

        await Task.WhenAll(Cluster.Nodes.Select(node => node.ReadyAsync()));
    }

    private Task UnpackAsync(string commit) => ReleasedData.UnpackAsync(commit, Cluster.Root);
}
