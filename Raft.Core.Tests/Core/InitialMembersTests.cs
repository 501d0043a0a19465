using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>The checks on a request to bootstrap a cluster with several members.</summary>
public sealed class InitialMembersTests
{
    private static readonly Member Self = new(1, IsVoter: true, "here", StoreId: 7);

    private static readonly Member Other = new(2, IsVoter: true, "there", StoreId: 8);

    [Test]
    public void InitialMembersMustBeDistinctVotersWithStoreIds()
    {
        RaftServer server = NewServer();
        AssertRefused(server, Other);
        AssertRefused(server, Self with { StoreId = 9 }, Other);
        AssertRefused(server, Self, Other with { StoreId = 0 });
        AssertRefused(server, Self, Other with { IsVoter = false });
        AssertRefused(server, Self, Other with { Id = 1 });
        AssertRefused(server, Self with { Role = MemberRole.Witness });
        server.BootstrapTogether([Self, Other]);
        Assert.That(server.Configuration.Members, Is.EqualTo(new[] { Self, Other }), "and is as good as new");
    }

    [Test]
    public void MemberCannotBootstrapAnotherCluster()
    {
        RaftServer server = NewServer();
        server.BootstrapTogether([Self, Other]);
        server.BootstrapTogether([Other, Self]);
        Assert.That(server.Cursors.Last, Is.EqualTo(1), "it was told the same twice");
        Assert.That(() => server.BootstrapTogether([Self]), Throws.InvalidOperationException);
        Assert.That(() => server.Bootstrap("here"), Throws.InvalidOperationException);
        server.Periodic(TimeSpan.Zero);
    }

    private static void AssertRefused(RaftServer server, params Member[] founders) =>
        Assert.That(() => server.BootstrapTogether(founders), Throws.ArgumentException);

    private static RaftServer NewServer() => new(
        1, new RaftOptions(), new MemoryLog(), new LoneServer(1, 0), new Random(1),
        new RaftRestart(StoreId: 7, Term: 0, VotedFor: 0, Snapshot: null));
}
