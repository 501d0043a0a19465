using NUnit.Framework;

namespace Raft.Core.Tests.Storage;

internal sealed class AffinityTests
{
    [Test]
    public void InlineWork_HidesTheRoleOfItsThread()
    {
        using Affinity.Scope network = Affinity.Enter(ThreadRole.Network);
        using (Affinity.Enter(ThreadRole.Apply))
            Assert.Throws<RaftInvariantException>(() => Affinity.Require(ThreadRole.Network));

        Assert.DoesNotThrow(() => Affinity.Require(ThreadRole.Network));
        Assert.Throws<RaftInvariantException>(() => Affinity.Require(ThreadRole.Apply));
    }

    [Test]
    public void AStep_AddsTheLockToTheRoleOfItsThread()
    {
        using LoneDriver node = new(new RaftOptions());
        using Affinity.Scope apply = Affinity.Enter(ThreadRole.Apply);
        using (node.Driver.Steps.Lock())
        {
            Assert.DoesNotThrow(() => Affinity.Require(ThreadRole.Apply));
            Assert.Throws<RaftInvariantException>(node.Driver.Deliver);
        }

        Assert.That(() => node.Driver.Await(new EntryId(1, 2), "a"),
            Throws.Exception.Message.EqualTo("Await must run in the thread role Consensus"));
    }
}
