using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>RaftUnavailableException means that nothing was done, also when a node stops, fails or hangs.</summary>
public sealed class CallOutcomeTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task A_proposal_with_a_token_has_an_unknown_outcome_if_it_fails_its_node()
    {
        ScriptedMachine[] machines = [new(), new(), new()];
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(3, node => machines[node]);
        int leader = await cluster.LeaderAsync();
        int follower = (leader + 1) % 3;
        machines[follower].OnApply = _ => throw new IOException("this node's store has failed");
        Guid token = Guid.NewGuid();
        Assert.That(() => cluster[follower].ProposeAsync(new byte[] { 5 }, token, default),
            Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(await cluster[leader].ProposeAsync(new byte[] { 6 }, token, default), Is.EqualTo(new byte[] { 5 }));
    }

    [Test]
    public async Task The_empty_guid_is_not_a_valid_token()
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(1, _ => new ScriptedMachine());
        Assert.That(() => cluster[0].ProposeAsync(new byte[1], Guid.Empty, default), Throws.ArgumentException);
    }

    [Test]
    public async Task A_read_that_has_begun_is_not_ended_by_the_timeout()
    {
        ManualTime time = new();
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            1, _ => new ScriptedMachine(), options => options with { TimeProvider = time });
        Assert.That(await cluster[0].ReadAsync(() =>
        {
            time.Advance(TimeSpan.FromSeconds(11));
            return 7;
        }), Is.EqualTo(7));
    }

    [Test]
    public async Task Calls_that_wait_while_their_node_is_disposed_of_get_the_documented_exceptions()
    {
        ManualTime time = new();
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            3, _ => new ScriptedMachine(), options => options with { TimeProvider = time });
        int leader = await cluster.LeaderAsync();
        RaftNode<byte[]> follower = cluster[(leader + 1) % 3];
        cluster.Isolate(leader);
        cluster.Isolate((leader + 1) % 3);
        Task[] appended =
        [
            cluster[leader].ProposeAsync(new byte[1]),
            cluster[leader].ProposeAsync(new byte[1], Guid.NewGuid(), default),
        ];
        Task[] notBegun =
        [
            follower.ReadAsync(() => 0), follower.LeadAsync(), follower.BackupAsync(Stream.Null), follower.LeaveAsync(),
            follower.RemoveAsync(cluster[leader].NodeId), cluster[leader].HandOverAsync(),
        ];
        await cluster.DisposeAsync();
        foreach (Task call in appended)
            Assert.That(() => call.WaitAsync(Limit), Throws.InstanceOf<RaftOutcomeUnknownException>());

        foreach (Task call in notBegun)
            Assert.That(() => call.WaitAsync(Limit), Throws.InstanceOf<RaftUnavailableException>());
    }

    [Test]
    public async Task A_removal_that_would_take_the_majority_is_refused([Values(0, 1)] int offset)
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            3, _ => new ScriptedMachine(), new ManualTime().Configure);
        int leader = await cluster.LeaderAsync();
        int down = cluster[(leader + 2) % 3].NodeId;
        await cluster.StopAsync((leader + 2) % 3);

        Assert.That(() => cluster[(leader + offset) % 3].LeaveAsync().WaitAsync(Limit),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.EndsWith("Start or remove those first.")
                .And.Property(nameof(RaftUnavailableException.IsTransient)).True);
        await cluster[leader].RemoveAsync(down).WaitAsync(Limit);
        Assert.That(cluster[leader].Members, Has.Count.EqualTo(2));
    }

    [Test]
    public async Task A_refusal_that_no_retry_can_change_is_not_transient()
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            1, _ => new ScriptedMachine { OnApply = _ => throw new NotSupportedException() });
        RaftNode<byte[]> node = cluster[0];
        AssertPermanent(node.LeaveAsync());
        AssertPermanent(node.RemoveAsync(9));
        AssertPermanent(node.HandOverToAsync(9));
        Assert.That(() => node.ProposeAsync(new byte[1]), Throws.InstanceOf<RaftOutcomeUnknownException>());
        AssertPermanent(node.ReadAsync(() => 0));

        static void AssertPermanent(Task call) => Assert.That(() => call, Throws.InstanceOf<RaftUnavailableException>()
            .With.Property(nameof(RaftUnavailableException.IsTransient)).False);
    }

    [Test]
    public async Task An_appended_but_uncommitted_removal_has_an_unknown_outcome()
    {
        ManualTime time = new();
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            3, _ => new ScriptedMachine(), time.Configure);
        int leader = await cluster.LeaderAsync();
        int removed = cluster[(leader + 1) % 3].NodeId;
        await cluster[leader].ProposeAsync(new byte[1]); // so the last membership change is committed
        await cluster[leader].ChangeRoleAsync(removed, MemberRole.Learner); // a voter's removal would be refused
        await cluster.StopAsync((leader + 2) % 3);
        Task removal = cluster[leader].RemoveAsync(removed);
        await TestCluster.UntilAsync(() => cluster[leader].Members.Count == 2);
        time.Advance(TimeSpan.FromSeconds(11));
        Assert.That(() => removal.WaitAsync(Limit), Throws.InstanceOf<RaftOutcomeUnknownException>());
    }

    [Test]
    [Category("Long")]
    public async Task A_hung_state_machine_is_reported_and_its_leader_steps_down_and_can_be_stopped()
    {
        using LogLines log = new();
        TaskCompletionSource released = new();
        ScriptedMachine[] machines = [new(), new(), new()];
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            3, node => machines[node], options => options with
            {
                Timeout = TimeSpan.FromSeconds(2),
                LoggerFactory = log,
                Raft = options.Raft with { ElectionTimeout = TimeSpan.FromSeconds(30) },
            });
        int leader = await cluster.LeaderAsync();
        RaftLeadership leadership = await cluster[leader].LeadAsync();
        machines[leader].OnApply = _ => released.Task.Wait(3 * Limit) ? [] : [0];
        Task proposal = cluster[leader].ProposeAsync(new byte[1]);
        await log.SeenAsync("The state machine has been in Apply for entry");
        await TestCluster.UntilAsync(() => leadership.Ended.IsCancellationRequested);
        Assert.That(() => proposal, Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(() => cluster[leader].ReadAsync(() => 0),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("still in Apply for entry"));

        await cluster.StopAsync(leader).WaitAsync(Limit);
        released.SetResult();
    }
}
