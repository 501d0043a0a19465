using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>
/// Learners, witnesses and the preferred leader of a RaftNode, in the layout of <see cref="TwoSites"/>.
/// </summary>
[Category("Threads")]
public sealed class RoleTests
{
    private const int Primary = 0;
    private const int Standby = 1;
    private const int Witness = 2;
    private const int Reports = 3;

    private static readonly string[] Addresses =
        [TwoSites.Primary, TwoSites.Standby, TwoSites.Witness, TwoSites.Reports];

    [Test]
    [Category("Long")]
    public async Task TheWitness_StandsInForThePrimaryWhichGetsLeadershipBack()
    {
        await using RaftTestCluster<long> cluster = await StartAsync();
        Assert.That(await cluster[Reports].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
        await TwoSites.PrepareMaintenanceAsync(cluster[Witness]);
        await cluster.StopAsync(Primary);

        Assert.That(await cluster.LeaderAsync(), Is.EqualTo(Standby));
        Assert.That(await cluster[Standby].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(2));

        await cluster.StartAsync(Primary);
        await TestCluster.UntilAsync(() => cluster[Primary].IsLeader);
        Assert.That(await cluster[Primary].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(3));
    }

    [Test]
    [Category("Long")]
    public async Task ALearner_HasNoVote_UntilItReplacesAVoter()
    {
        await using RaftTestCluster<long> cluster = await StartAsync();
        int learner = cluster[Reports].NodeId;
        Assert.That(cluster[Primary].Members.Where(member => !member.IsVoter).Select(member => member.Id),
            Is.EqualTo(new[] { learner }));
        Assert.That(() => cluster[Primary].HandOverToAsync(learner),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("cannot lead"));

        await cluster.StopAsync(Standby);
        await TwoSites.ReplaceStandbyAsync(cluster[Primary]);
        await TestCluster.UntilAsync(() => cluster[Reports].Members is { Count: 3 } all && all.All(one => one.IsVoter));
        await cluster.StopAsync(Primary);
        Assert.That(await cluster.LeaderAsync(), Is.EqualTo(Reports));
        Assert.That(await cluster[Reports].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
    }

    [Test]
    [Category("Long")]
    public async Task AWitness_IsHealthy_ButServesNoDataAndKeepsItsRole()
    {
        MemberRole? wrongRole = null;
        await using RaftTestCluster<long> cluster =
            await StartAsync(options => options with { Role = wrongRole ?? options.Role });
        RaftNode<long> witness = cluster[Witness];
        await TestCluster.UntilAsync(() => witness.IsReady);
        HealthCheckResult health = await new RaftHealthCheck<long>(witness).CheckHealthAsync(new HealthCheckContext());
        Assert.That(health.Status, Is.EqualTo(HealthStatus.Healthy));
        Func<Task>[] calls =
        [
            () => witness.ProposeAsync(TestCounters.Add(1, 1)), () => witness.ReadAsync(() => 0),
            () => witness.ReadLocalAsync(() => 0), () => witness.BackupAsync(Stream.Null),
            () => witness.RecoverAloneAsync(),
        ];
        foreach (Func<Task> call in calls)
            Assert.That(() => call(), Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("witness"));

        Assert.That(() => witness.ChangeRoleAsync(witness.NodeId, MemberRole.Voter),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("refused"));
        await cluster.StopAsync(Witness);
        wrongRole = MemberRole.Voter;
        Assert.That(() => cluster.StartAsync(Witness),
            Throws.InstanceOf<StorageException>().With.Message.Contains("is the directory of a witness"));
    }

    [Test]
    [Category("Long")]
    public async Task AWitness_CatchesUpByASnapshotWithoutDataAndRestartsFromIt()
    {
        await using RaftTestCluster<long> cluster =
            await StartAsync(options => options with { Raft = options.Raft with { KeptEntries = 0 } });
        await cluster.StopAsync(Witness);
        for (int i = 0; i < 5; i++)
            await cluster[Primary].ProposeAsync(TestCounters.Add(1, 1));

        foreach (int node in (int[])[Primary, Standby])
        {
            await cluster[node].ReadAsync(() => 0);
            Assert.That(await cluster[node].Member.Replica.Snapshots.TakeAsync(keepsTail: false), Is.Null);
        }

        await cluster.StartAsync(Witness);
        await TestCluster.UntilAsync(() => cluster[Witness].Status?.Snapshot is { Size: 0 });
        await cluster.StopAsync(Witness);
        await cluster.StartAsync(Witness);
        await cluster.StopAsync(Standby);

        long sum = await TestCluster.OnceAvailableAsync(
            () => cluster[Primary].ProposeAsync(TestCounters.Add(1, 1)));
        Assert.That(sum, Is.EqualTo(6), "the witness completes the majority");
        Assert.That(await cluster[Witness].Member.Replica.Snapshots.TakeAsync(keepsTail: false), Is.Null);
    }

    [TestCase(MemberRole.Learner, "")]
    [TestCase(MemberRole.Witness, "a:1 b:1")]
    public void OnlyAVoter_CanBeAnInitialMember(MemberRole role, string members)
    {
        RaftNodeOptions options = new()
        {
            Directory = "data",
            Address = "a:1",
            Role = role,
            Members = members.Split(' ', StringSplitOptions.RemoveEmptyEntries),
        };
        Assert.That(options.Validate, Throws.ArgumentException.With.Message.Contains("only joins"));
    }

    /// <summary>Gives the nodes "node0:1" to "node3:1" the example's addresses.</summary>
    private static Task<RaftTestCluster<long>> StartAsync(Func<RaftNodeOptions, RaftNodeOptions>? change = null) =>
        RaftTestCluster.StartAsync(4, _ => new TestCounters(), options =>
        {
            options = TwoSites.Configure(options with { Address = Addresses[options.Address["node".Length] - '0'] });
            return change?.Invoke(options) ?? options;
        });
}
