using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>Faults that occur while node 1 checks whether node 2 can be removed.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class QuorumCheckTests : IDisposable
{
    private readonly SimulatedNodes<byte[]> _cluster = SimulatedNodes.Start(3, _ => new ScriptedMachine());
    private MembershipReply? _reply;

    private int Third => _cluster[3].Node.NodeId;

    public void Dispose() => _cluster.Dispose();

    [Test]
    [LongInGate]
    public void ADeposedLeader_EndsTheCheckAtOnce()
    {
        _cluster[3].Pause();
        _cluster[1].Propose(1);
        BeginRemoval();
        Step(server => server.Receive(Third, new AppendRequest(server.Term + 1, Third, default, 0, 0, default)));
        _cluster.RunFor(30);

        Assert.That(_reply?.Cause, Is.EqualTo(ProposeResult.NotLeader));
    }

    [Test]
    public void AVoterThatIsWipedAfterItsAnswer_DoesNotCount()
    {
        BeginRemoval();
        _cluster[3].Pause();
        Step(server => server.Receive(Third, new AppendReply(server.Term, false, 0, default, 0, StoreId: 99)));
        _cluster.RunUntil(() => _reply is not null);

        Assert.That(_reply?.Text, Does.Contain($"{Third} would not answer"));
    }

    /// <summary>Returns after the members' answers have arrived, but before the check has looked at them.</summary>
    private void BeginRemoval()
    {
        MembershipRequest request = new(MembershipChange.Remove, _cluster[2].Node.NodeId);
        _cluster[1].Run(() => _cluster[1].Node.Membership.Handle(request, reply => _reply = reply));
        _cluster.RunFor(10);
        Assert.That(_reply, Is.Null);
    }

    private void Step(Action<RaftServer> input) => _cluster[1].Run(() => _cluster[1].Node.Member.Step(input));
}
