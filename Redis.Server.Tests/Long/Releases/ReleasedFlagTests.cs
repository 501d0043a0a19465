using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// The entries of release 0.14.0 with RAFT.LOCALS, KEEPUSERS and the flags of a request replay to the same results.
/// make-flags.sh has stored them, in the logs and the archive of two groups. The snapshots and the backup precede all
/// of them but the first transaction of each group.
/// </summary>
[Category("Long")]
internal sealed class ReleasedFlagTests()
    : FreshCluster(0, "--enable-debug-command", "yes", "--once-retention", "1000000000", "--raft.sharding", "yes",
        "--raft.follower-proxy", "yes")
{
    private const int FirstPort = 10_991; // the groups know each other by their addresses

    private const string Partial = "$ERR 'keys' would cover only one of several shard groups. "
        + "Send it to a node of each group, on a connection of its own";

    private const string Lost = "-ERR it was done, but its reply was lost with its node";

    // As that release computes them.
    private static readonly string[] Digests =
        ["+65ef74d82bb086553defdbfe056a07ea2eda81bf", "+7499c349b10a37db1dac8bf933e4349982ee0342"];

    private static readonly (string Command, string Reply)[] Reads =
    [
        ("ACL USERS", "[$default, $kept]"), // KEEPUSERS
        ("GET {b}undone", "(nil)"),
        ("GET {b}locals", "$2"),
        ("GET {a}locals", "$2"),
        ("GET {b}admitted", "$16"), // IsOutOfMemory refused the next increment
        ("GET {b}spans", Partial), // SpansGroups
        ("GET {a}spans", Partial),
        ("GET {b}lonely", "(nil)"), // LacksReplicas
        ("RAFT.ONCE job LPOP {b}jobs", "$one"), // ReleasesToken
        ("LRANGE {b}jobs 0 -1", "[$two]"),
        ("RAFT.ONCE second INCR {a}piped", ":2"), // a revision of the slots
        ("GET {a}overtaking", "$1"), // NoSlotRevision refused the first of two entries
        ("GET {d}moving", "$1"),
    ];

    private string Backups => Path.Combine(Cluster.Root, "backups");

    [SetUp]
    public Task UnpackAsync() => ReleasedData.UnpackAsync($"{Released.V0140}-flags", Cluster.Root);

    /// <summary>
    /// The flags are 1 for IsOutOfMemory, 2 for SpansGroups, 4 for LacksReplicas, 8 for ReleasesToken, and 16 for the
    /// revision of the slots, which is -1 after a request for a moving slot.
    /// </summary>
    [TestCase("1", "aaaaaaaa", "2, 2, 2, 6, 10, 1")]
    [TestCase("2", "bbbbbbbb", "2, 18 with 25, 18 with -1")]
    public void TheLogAndTheArchive_HaveEachForm(string node, string group, string flags)
    {
        string log = Path.Combine(Cluster.Root, node, "redisraft.db.0000000001");
        foreach (string file in (string[])[log, Directory.GetFiles(Backups, $"archive-{group}-*.log").Single()])
        {
            byte[] bytes = File.ReadAllBytes(file);
            Assert.That(bytes.AsSpan().Count("RAFT.LOCALS"u8), Is.EqualTo(2), file);
            Assert.That(bytes.AsSpan().Count("KEEPUSERS"u8), Is.EqualTo(1), file);
            Assert.That(string.Join(", ", FlagsIn(bytes)), Is.EqualTo(flags), file);
        }
    }

    [Test]
    public async Task TheLogs_ReplayToTheSameResults()
    {
        TestNode[] nodes = [Cluster.Open("1", FirstPort), Cluster.Open("2", FirstPort + 1)];
        await Task.WhenAll(nodes.Select(node => node.ReadyAsync()));

        await AssertResultsAsync(nodes);
    }

    [Test]
    public async Task TheArchive_IsRestoredToTheSameResults()
    {
        IReadOnlyList<TestNode> nodes = await Cluster.AddAsync(2);

        string output = await Tool.RunAsync(ExitCode.Success, "restore",
            nodes[0].Address, nodes[1].Address, "--from", Backups, "--until", "latest");

        Assert.That(output, Does.Contain("replayed 96 entries").And.Contain("replayed 72 entries"));
        await AssertResultsAsync(nodes);
    }

    /// <summary>Finds the headers by their default limits, independently of today's reader.</summary>
    private static IEnumerable<string> FlagsIn(byte[] file)
    {
        const int HasSlotRevision = 16;
        byte[] limits = [.. BitConverter.GetBytes(1_000_000_000L), .. BitConverter.GetBytes(256L << 20)];
        for (int from = 0; file.AsSpan(from).IndexOf(limits) is >= 0 and int offset;)
        {
            byte flags = file[from + offset - 1];
            from += offset + limits.Length;
            bool hasRevision = (flags & HasSlotRevision) != 0;
            yield return hasRevision ? $"{flags} with {BitConverter.ToInt64(file, from)}" : $"{flags}";
        }
    }

    private static async Task AssertResultsAsync(IReadOnlyList<TestNode> nodes)
    {
        foreach ((TestNode node, string digest) in nodes.Zip(Digests))
        {
            await Eventually.TrueAsync($"node {node.Address} to have all data",
                async () => await node.DigestAsync() == digest);
        }

        foreach ((string command, string reply) in Reads)
            Assert.That(await nodes[0].AskAsync(command.Split(' ')), Is.EqualTo(reply), command);

        // The replies of local commands are not stored, but a node that relays a transaction runs them again.
        using TestClient proxy = await nodes[0].ConnectAsync();
        await proxy.CallAsync("RAFT.PROXY", "2");
        foreach ((int count, string stage) in ((int, string)[])[(1, "backup"), (2, "log")])
        {
            Assert.That(await RetryAsync(proxy, "locals", stage, "{b}"),
                Is.EqualTo($"[+OK, :{count}, {Lost}, {Lost}]"));
            Assert.That(await RetryAsync(proxy, "relayed", stage, "{a}"),
                Is.EqualTo($"[+OK, :{count}, +OK, ${stage}]"));
        }
    }

    private static async Task<string> RetryAsync(TestClient proxy, string token, string stage, string tag)
    {
        Request[] transaction =
        [
            new("MULTI"), new("RAFT.ONCE", $"{token}-{stage}"), new("INCR", $"{tag}locals"),
            new("CLIENT", "SETNAME", stage), new("CLIENT", "GETNAME"), new("EXEC"),
        ];
        return ReplyText.Of((await proxy.PipelineAsync(transaction))[^1]);
    }
}
