using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.ClientLibraries;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>reshard, on three groups of three nodes.</summary>
[Category("Long")]
[TestFixture]
internal sealed class ReshardTests
{
    private TestGroups _groups = null!;

    [OneTimeSetUp]
    public async Task FormAsync() =>
        _groups = await TestGroups.FormAsync(3, 3, "--raft.shardgroup-update-interval", "100");

    [TearDown]
    public void Report() => _groups.ReportIfFailed();

    [OneTimeTearDown]
    public void Stop() => _groups.Dispose();

    /// <summary>
    /// New groups get their shares; then slots go to one group and on to another while clients write, and the leader that
    /// takes them over dies, and so does the one that hands them over.
    /// </summary>
    [Test]
    public async Task NoClient_LosesAWrite_WhileSlotsMoveAndLeadersDie()
    {
        await _groups.AssignAsync("0 16383 1 0", "", "");
        Assert.That(await RunAsync(_groups[0].Address, _groups[1].Address, _groups[2].Address),
            Does.Contain("5461 slots go from aaaaaaaa"));

        ClusterModeWriters clients =
            await ClusterModeWriters.StartAsync([.. _groups.Groups.Select(group => group.Nodes[0])]);
        await MoveAsync(to: 1, killed: 1);
        await MoveAsync(to: 0, killed: 1);

        await clients.CheckAsync();
        Assert.That(await (await TestGroups.LeaderAsync(_groups.Groups[0])).AskAsync("SET", "moving:stop", "1"),
            Is.EqualTo("+OK"));
        await clients.EndAsync();
        if (clients.Missing.Count > 0)
            Assert.Ignore($"Without {string.Join(", ", clients.Missing)}: not installed.");
    }

    [Test]
    public async Task Rebalance_GoesByWeightsAndCanOnlySayWhatItWouldDo()
    {
        await _groups.AssignAsync("0 16383 1 0", "");
        string address = _groups[0].Address;
        string heavier = $"{TestGroups.IdOf(1)[..8]}=3";
        string said = await RunAsync("rebalance", [address, "--weight", heavier, "--dry-run"]);
        Assert.That(said, Does.Contain("12288 slots go from aaaaaaaa").And.Contain("nothing has moved"));
        TestNode leader = await TestGroups.LeaderAsync(_groups.Groups[0]);
        Assert.That(await leader.AskAsync("RAFT.SHARDGROUP", "GET"), Does.Contain("[[:0, :16383, :1]]"));

        Assert.That(await RunAsync("rebalance", [address, "--weight", heavier]), Does.Contain("done in "));
        Assert.That(await RunAsync("rebalance", [address]), Does.Contain("4096 slots go from bbbbbbbb"));
        Assert.That(await (await TestGroups.LeaderAsync(_groups.Groups[1])).AskAsync("CLUSTER", "INFO"),
            Does.Contain("cluster_slots_assigned:16384"));
    }

    /// <summary>The groups ask each other for their nodes: clients are sent to whoever leads now.</summary>
    [Test]
    public async Task AnotherGroupsNewLeader_BecomesKnown()
    {
        await _groups.AssignAsync("0 8191 1 0", "8192 16383 1 0");
        TestNode before = await TestGroups.LeaderAsync(_groups.Groups[1]);
        TestNode next = _groups.Groups[1].Nodes.First(node => node != before);
        Assert.That(await before.AskAsync("RAFT.TRANSFER_LEADER", $"{(await next.InfoAsync()).NodeId}"),
            Is.EqualTo("+OK"));
        TestNode leader = await TestGroups.LeaderAsync(_groups.Groups[0]);
        await Eventually.TrueAsync("MOVED to name it",
            async () => await leader.AskAsync("GET", "key") == $"-MOVED 12539 {next.Address}");
        TestNode follower = _groups.Groups[0].Nodes.First(node => node != leader);
        await Eventually.TrueAsync("a follower to name it, too",
            async () => await follower.AskAsync("GET", "key") == $"-MOVED 12539 {next.Address}");
        Assert.That(await follower.AskAsync("GET", "key3"), Is.EqualTo($"-MOVED 935 {leader.Address}"));
    }

    /// <summary>Gives two thirds of the slots to one group, while the leader of one dies.</summary>
    private async Task MoveAsync(int to, int killed)
    {
        TestNode leader = await TestGroups.LeaderAsync(_groups.Groups[killed]);
        string address = _groups.Groups[0].Nodes.First(node => node != leader).Address;
        Task<string> move = RunAsync(address, "--slots", "0-10921", "--to", TestGroups.IdOf(to));
        await move.EndsWithinAsync(TimeSpan.FromSeconds(0.5)); // in the middle of it
        leader.Process.Kill();
        Assert.That(await move, Does.Contain("done in "));
        await leader.Process.ExitAsync();
        leader.Start();
        await leader.ReadyAsync();
    }

    private static Task<string> RunAsync(params string[] arguments) => RunAsync("reshard", arguments);

    private static Task<string> RunAsync(string command, string[] arguments) =>
        Tool.RunAsync(ExitCode.Success, command, arguments);
}
