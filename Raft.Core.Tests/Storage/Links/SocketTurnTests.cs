using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>How long one connection is served before others.</summary>
[TestFixture]
internal sealed class SocketTurnTests
{
    [Test]
    public async Task WhoAlwaysHasMore_GivesWay_AndGoesOn()
    {
        SocketTurn turn = default;
        Assert.That(turn.GoOnAsync(10, now: 1000).AsTask().IsCompleted);
        Assert.That(await turn.Await(new ValueTask<int>(10)), Is.EqualTo(10));
        Assert.That(turn.GoOnAsync(10, now: 1004).AsTask().IsCompleted);
        Task gaveWay = turn.GoOnAsync(10, now: 1005).AsTask();
        Assert.That(turn.GoOnAsync(10, now: 1006).AsTask().IsCompleted, "a new turn");
        await gaveWay;
    }

    [Test]
    public async Task ATurnBeginsWithTheFirstBytes_HoweverLongThisThreadWasHeldUpBefore()
    {
        SocketTurn turn = default;
        await turn.GoOnAsync(0); // a connection has been made
        Assert.That(await turn.Await(new ValueTask<int>(10)), Is.EqualTo(10));
        Assert.That(turn.GoOnAsync(10, now: long.MaxValue).AsTask().IsCompleted, "else who asks later is served first");
    }
}
