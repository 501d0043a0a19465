using System.Diagnostics;
using System.Globalization;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// Generated commands of all families on real nodes, in RESP2 and RESP3. The replies and the dataset match those of a
/// real redis-server, and all nodes' digests are equal despite faults on the followers.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class ClusterDifferentialTests() : FreshCluster(0)
{
    private const int Length = 400;

    // Long enough that load on the machine does not cause an election.
    private static readonly string[] Options = ["--raft.election-timeout", "5000", "--raft.request-timeout", "200",
        "--enable-debug-command", "yes"];

    // Set REDIS_ORACLE_SEED=<number> to try other sequences.
    private static readonly ulong Seed =
        ulong.Parse(Environment.GetEnvironmentVariable("REDIS_ORACLE_SEED") ?? "20260101",
            CultureInfo.InvariantCulture);

    private static readonly ReplyTable Rules = new ReplyTable(AllFamilies.List).With("get",
        HyperLogLogFamily.GetInAPipeline);

    private static readonly Gen<Request> Requests =
        Gen.OneOf(AllFamilies.List.Select(family => family.Requests).ToArray());

    [Test]
    public async Task ThreeNodes_AnswerAsRedis_AndStayEqual_DespiteFollowerFaults()
    {
        Cluster = await TestCluster.FormAsync(3, Options);
        TestNode leader = await Cluster.LeaderAsync();
        TestNode victim = await Cluster.FollowerAsync();
        Compare(leader, 10);
        await Cluster.AssertAlikeAsync();

        victim.Process.Kill();
        Compare(leader, 11);
        victim.Start();
        Compare(leader, 12);
        await Cluster.AssertAlikeAsync();

        victim.Process.Kill();
        Compare(leader, 13);
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        victim.Start(); // it can catch up only from the leader's snapshot
        Compare(leader, 14);
        await Cluster.AssertAlikeAsync();

        long id = (await victim.InfoAsync()).NodeId;
        Assert.That(await leader.AskAsync("RAFT.NODE", "REMOVE", $"{id}"), Is.EqualTo("+OK"));
        victim.Process.Kill();
        TestNode added = await Cluster.AddAsync();
        Assert.That(await added.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        Compare(leader, 15);
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>
    /// Compares the replies to one generated sequence, starting from an empty dataset, and then the resulting data.
    /// </summary>
    private static void Compare(TestNode leader, ulong round)
    {
        long started = Stopwatch.GetTimestamp();
        int version = (int)(round % 2) + 2;
        using OracleConnection oracle = OracleServer.Connect(version),
            ours = new(leader.Port, version);
        List<Request> requests = [new Request("FLUSHALL"),
            .. Gen.ArrayOf(Requests, Length).Sample(1, new Rnd(Seed + round), 100)[0]];
        Check(requests, requests, ours, oracle, version, started);
        List<Request> reads = [.. Dataset.Read(request => ours.Run([request])[0])];
        Check(reads, requests, ours, oracle, version, started);
    }

    private static void Check(List<Request> requests, List<Request> sequence, OracleConnection ours,
        OracleConnection oracle, int version, long started)
    {
        IReadOnlyList<Reply> mine = ours.Run(requests), theirs = oracle.Run(requests);
        Rules.Delay = (long)Stopwatch.GetElapsedTime(started).TotalMilliseconds;
        for (int i = 0; i < requests.Count; i++)
        {
            if (!Rules.AreAlike(requests[i], mine[i], theirs[i]))
                Assert.Fail(Comparison.Describe(sequence, version, requests[i], mine[i], theirs[i]));
        }
    }
}
