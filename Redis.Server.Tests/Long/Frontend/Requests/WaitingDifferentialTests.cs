using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Tests.Oracle;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// Clients at different nodes of a cluster, some of them blocked. After each line, each gets the same replies as from a
/// real redis-server, in RESP2 and RESP3, and the nodes end up equal. Covers written conversations
/// (Oracle/WaitingCases) and generated ones.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class WaitingDifferentialTests()
    : SharedCluster(3, "--raft.election-timeout", "5000", "--raft.request-timeout", "200", "--enable-debug-command",
        "yes")
{
    private const int Generated = 20;
    private const int Lines = 25;

    private static readonly Gen<byte[][]> Key = Words.OneOf("a", "b", "c");
    private static readonly Gen<byte[][]> End = Words.OneOf("LEFT", "RIGHT");

    // Each client blocks on one key. With several keys, a newer Redis serves a different one
    // (Frontend/Commands/Conversations/waiters.txt).
    private static readonly Gen<Request> Requests = Gen.OneOf(
        Words.Command("BLPOP", Key, Words.Text("0")),
        Words.Command("BRPOP", Key, Words.Text("0")),
        Words.Command("BLMOVE", Key, Key, End, End, Words.Text("0")),
        Words.Command("BLMPOP", Words.Text("0"), Words.Counted(1, 1, Key), End,
            Words.Maybe(Words.Text("COUNT"), Words.Number(1, 3))),
        Words.Command("BZPOPMIN", Key, Words.Text("0")),
        Words.Command("BZMPOP", Words.Text("0"), Words.Counted(1, 1, Key), Words.OneOf("MIN", "MAX"),
            Words.Maybe(Words.Text("COUNT"), Words.Number(1, 3))),
        Words.Command("LPUSH", Key, Words.Some(1, 3, Words.Number(0, 9))),
        Words.Command("RPUSH", Key, Words.Some(1, 2, Words.Number(0, 9))),
        Words.Command("ZADD", Key, Words.Some(1, 3, Words.Number(0, 9), Words.Member)),
        Words.Command("RENAME", Key, Key),
        Words.Command("COPY", Key, Key, Words.Text("REPLACE")),
        Words.Command("SORT", Key, Words.Text("ALPHA"), Words.Text("STORE"), Key),
        Words.Command("ZUNIONSTORE", Key, Words.Text("1"), Key),
        Words.Command("EVAL",
            Words.Text("redis.call('del', KEYS[1]); return redis.call('rpush', KEYS[1], ARGV[1], ARGV[2])"),
            Words.Text("1"), Key, Words.Number(0, 9), Words.Number(0, 9)),
        Words.Command("MULTI"),
        Words.Command("EXEC"),
        Words.Command("EXEC"),
        Words.Command("DEL", Words.Some(1, 3, Key)));

    [Test]
    [Category("Nightly")]
    public async Task WrittenConversations_AreAnsweredAsByRedis([Values(2, 3)] int version, [Values] bool isSpread)
    {
        TestNode leader = await Cluster.LeaderAsync();
        StringBuilder differences = new();
        foreach (string path in Directory.GetFiles(
            SourceTree.PathOf("Redis.Server.Tests", "Long", "Oracle", "WaitingCases"), "*.txt").Order(StringComparer.Ordinal))
        {
            foreach (string block in (await File.ReadAllTextAsync(path)).Split("\n\n"))
            {
                string[] lines = block.Split('\n', StringSplitOptions.RemoveEmptyEntries);
                int[] ports = isSpread && !lines.Any(UnblocksInTransaction) ? PortsFrom(version) : [leader.Port];
                differences.Append(FindDifference(lines, ports, version));
            }
        }

        Assert.That(differences.ToString(), Is.Empty);
        await Cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task GeneratedConversations_AreAnsweredAsByRedis()
    {
        Gen<string[]> conversations =
            Gen.ArrayOf(Gen.Choose(0, 3).SelectMany(_ => Requests,
                (client, request) => $"{(char)('p' + client)}: {request}"), Lines);
        int number = 0;
        foreach (string[] conversation in conversations.Sample(Generated, new Rnd(20_260_101), 100))
            Assert.That(FindDifference(conversation, PortsFrom(number), number++ % 2 + 2, isGenerated: true), Is.Empty);
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>In MULTI, CLIENT UNBLOCK reaches only the clients of its own node (docs/commands.md).</summary>
    private static bool UnblocksInTransaction(string line) =>
        line.Contains("MULTI", StringComparison.Ordinal) && line.Contains("CLIENT UNBLOCK", StringComparison.Ordinal);

    private int[] PortsFrom(int first) =>
        [.. Enumerable.Range(first, Cluster.Nodes.Count).Select(i => Cluster.Nodes[i % Cluster.Nodes.Count].Port)];

    private static string FindDifference(string[] lines, int[] ports, int version, bool isGenerated = false)
    {
        using WaitingClients ours = new(ports, version), theirs = new([OracleServer.Port], version);
        StringBuilder said = new();
        (string Heard, int Waiting) heard = ("", 0);
        for (int i = 0; i < lines.Length; i++)
        {
            string line = lines[i];
            if (line.StartsWith('#') || (isGenerated && theirs.IsBusy(line)))
                continue;
            said.Append(line).Append('\n');
            theirs.Say(line);
            ours.Say(line);
            if (i + 1 < lines.Length && lines[i + 1].EndsWith(" hears", StringComparison.Ordinal))
                continue; // a short wait, which may be over or not
            (string Heard, int Waiting) expected = theirs.CollectNow();
            heard = ours.CollectExpected(expected);
            if (heard != expected)
                return $"{said}\n ours: {heard}\nredis: {expected}\n\n";
        }

        // No further replies may arrive.
        (string Heard, int Waiting) end = ours.CollectNow();
        return end == heard ? "" : $"{said}\n ours: {end}\nredis: {heard}\n\n";
    }
}
