using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>RaftUnavailableException means that nothing was done, also when a node stops, fails or hangs.</summary>
public sealed class CallOutcomeTests
{
    [Test]
    public void AProposalWithAToken_HasAnUnknownOutcome_IfItFailsItsNode()
    {
        using SimulatedNodes<byte[]> cluster = Start(3);
        MachineOf(cluster[2]).OnApply = _ => throw new IOException("this node's store has failed");
        cluster[2].MayFail = true;
        Guid token = Guid.NewGuid();
        Assert.That(() => cluster[2].Call(node => node.ProposeAsync(new byte[] { 5 }, token, default)),
            Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(() => cluster[1].Call(node => node.ProposeAsync(new byte[] { 6 }, token, default)),
            Throws.ArgumentException.With.Message.Contains("has taken effect"));
        Assert.That(
            cluster[1].Call(node => node.ProposeAsync(new byte[] { 5 }, token, default)), Is.EqualTo(new byte[] { 5 }));
    }

    [Test]
    public void TheEmptyGuid_IsNotAValidToken()
    {
        using SimulatedNodes<byte[]> cluster = Start(1);
        Assert.That(() => cluster[1].Call(node => node.ProposeAsync(new byte[1], Guid.Empty, default)),
            Throws.ArgumentException);
    }

    [Test]
    public void AReadThatHasBegun_IsNotEndedByTheTimeout()
    {
        using SimulatedNodes<byte[]> cluster = Start(1);
        Assert.That(cluster[1].Read(() =>
        {
            Platform.Sleep(11_000);
            return 7;
        }), Is.EqualTo(7));
    }

    [Test]
    public void CallsThatWaitWhileTheirNodeIsDisposedOf_GetTheDocumentedExceptions()
    {
        using SimulatedNodes<byte[]> cluster = Start(3);
        cluster.Network.Isolate(1);
        cluster.Network.Isolate(2);
        cluster.Network.Cut(2, 2); // a request for the leader may be sent to any member
        Task[] appended = cluster[1].Begin<Task[]>(
            node => [node.ProposeAsync(new byte[1]), node.ProposeAsync(new byte[1], Guid.NewGuid(), default)]);
        cluster.RunFor(10);
        Task[] notBegun = cluster[2].Begin<Task[]>(node =>
        [
            node.ReadAsync(() => 0), node.LeadAsync(), node.BackupAsync(Stream.Null), node.LeaveAsync(),
            node.RemoveAsync(cluster[1].Node.NodeId),
        ]);
        Task handOver = cluster[1].Begin(node => node.HandOverAsync());
        foreach (SimulatedRaftNode<byte[]> machine in cluster.Nodes)
            machine.Call(node => node.DisposeAsync().AsTask());

        foreach (Task call in appended)
            Assert.That(() => cluster.Await(call), Throws.InstanceOf<RaftOutcomeUnknownException>());

        foreach (Task call in notBegun.Append(handOver))
            Assert.That(() => cluster.Await(call), Throws.InstanceOf<RaftUnavailableException>());
    }

    [Test]
    public void ARemovalThatWouldTakeTheMajority_IsRefused([Values(1, 2)] int leaving)
    {
        using SimulatedNodes<byte[]> cluster = Start(3);
        int down = cluster[3].Node.NodeId;
        cluster[3].Stop();

        Assert.That(() => cluster[leaving].Call(node => node.LeaveAsync()),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.EndsWith("Start or remove those first.")
                .And.Property(nameof(RaftUnavailableException.IsTransient)).True);
        cluster[1].Call(node => node.RemoveAsync(down));
        Assert.That(cluster[1].Node.Members, Has.Count.EqualTo(2));
    }

    [Test]
    public void ARefusalThatNoRetryCanChange_IsNotTransient()
    {
        using SimulatedNodes<byte[]> cluster = Start(1);
        AssertPermanent(node => node.LeaveAsync());
        AssertPermanent(node => node.RemoveAsync(9));
        AssertPermanent(node => node.HandOverToAsync(9));
        (MachineOf(cluster[1]).OnApply, cluster[1].MayFail) = (_ => throw new NotSupportedException(), true);
        Assert.That(() => cluster[1].Propose(0), Throws.InstanceOf<RaftOutcomeUnknownException>());
        AssertPermanent(node => node.ReadAsync(() => 0));

        void AssertPermanent(Func<RaftNode<byte[]>, Task> call) => Assert.That(() => cluster[1].Call(call),
            Throws.InstanceOf<RaftUnavailableException>()
                .With.Property(nameof(RaftUnavailableException.IsTransient)).False);
    }

    [Test]
    public void AnAppendedButUncommittedRemoval_HasAnUnknownOutcome()
    {
        using SimulatedNodes<byte[]> cluster = Start(3);
        int removed = cluster[2].Node.NodeId;
        cluster[1].Call(node => node.ChangeRoleAsync(removed, MemberRole.Learner)); // a voter's removal is refused
        cluster[3].Stop();
        Task removal = cluster[1].Begin(node => node.RemoveAsync(removed));
        cluster.RunUntil(() => cluster[1].Node.Members.Count == 2);
        Assert.That(() => cluster.Await(removal), Throws.InstanceOf<RaftOutcomeUnknownException>());
    }

    [Test]
    public void AHungStateMachine_IsReportedAndItsLeaderStepsDownAndCanBeStopped()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            3, _ => new ScriptedMachine(), options => options with { Timeout = TimeSpan.FromSeconds(2) });
        RaftLeadership leadership = cluster[1].Call(node => node.LeadAsync());
        MachineOf(cluster[1]).OnApply = _ => Platform.TryWait(new Completion().Task, TimeSpan.FromHours(1)) ? [] : [0];
        Task proposal = cluster[1].Begin(node => node.ProposeAsync(new byte[1]));
        cluster.RunUntil(() => leadership.Ended.IsCancellationRequested);
        Assert.That(cluster[1].Messages, Has.Some.Contains("The state machine has been in Apply for entry"));
        Assert.That(() => cluster.Await(proposal), Throws.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(() => cluster[1].Read(() => 0),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("still in Apply for entry"));

        cluster[1].Stop();
    }

    [Test]
    public void AQueuedProposal_IsEitherWithdrawnOrAdmitted([Values] bool isWithdrawn)
    {
        using SimulatedNodes<byte[]> cluster = Start(1);
        NodeMember member = cluster[1].Node.Member;
        Request<byte[]> request = new();
        if (isWithdrawn)
            Assert.That(request.TryWithdraw());

        ProposalRefusal refusal = cluster[1].Begin(_ => member.Inspect(Admit, ProposalRefusal.Deferred));

        Assert.That(refusal, Is.EqualTo(isWithdrawn ? ProposalRefusal.Aborted : ProposalRefusal.None));
        if (!isWithdrawn)
            Assert.That(request.TryWithdraw(), Is.False);

        ProposalRefusal Admit(RaftServer server) =>
            ((IProposalAdmission<Request>)member).Admit(server, member.Replica.Files!.Log!, request);
    }

    [Test]
    public void AQueuedProposal_IsEitherWithdrawnOrForwarded([Values] bool isWithdrawn)
    {
        using SimulatedNodes<byte[]> cluster = Start(1);
        IProposalAdmission<Request> admission = cluster[1].Node.Member;
        Request request = new Request<byte[]>();
        if (isWithdrawn)
            Assert.That(request.TryWithdraw());

        bool isForwarded = admission.TryGetCondition(request, wasSent: false, out _);

        Assert.That(isForwarded, Is.Not.EqualTo(isWithdrawn));
        Assert.That(request.TryWithdraw(), Is.EqualTo(isWithdrawn));
    }

    [Test]
    public void ALostReadWithoutACaller_StopsNoNode()
    {
        using SimulatedNodes<byte[]> cluster = Start(1);
        ReadRequest<bool> probe = new(static () => true); // with such a read, a follower probes its idle leader
        cluster[1].Run(probe.AnswerUnknown);

        Assert.That(probe.Verdict, Is.EqualTo(Verdict.Unknown));
        Assert.That(cluster[1].Propose(1), Is.EqualTo(new byte[] { 1 }));
    }

    private static SimulatedNodes<byte[]> Start(int nodes) => SimulatedNodes.Start(nodes, _ => new ScriptedMachine());

    private static ScriptedMachine MachineOf(SimulatedRaftNode<byte[]> node) => (ScriptedMachine)node.StateMachine;
}
