using NUnit.Framework;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>The states in which a connection can be.</summary>
internal sealed class ConnectionLifecycleTests
{
    [Test]
    public void OfTwoStates_TheLaterOneHolds([Values] ConnectionState first)
    {
        foreach (ConnectionState second in Enum.GetValues<ConnectionState>())
        {
            ConnectionLifecycle connection = In(first);
            Assert.That((connection.TryBecome(second), connection.State),
                Is.EqualTo(second > first ? (true, second) : (false, first)));
        }
    }

    [TestCase(ConnectionState.Open, true, true)]
    [TestCase(ConnectionState.Retiring, true, true)]
    [TestCase(ConnectionState.Stopping, true, true)]
    [TestCase(ConnectionState.Quiescing, false, true)]
    [TestCase(ConnectionState.Dismissed, false, true)]
    [TestCase(ConnectionState.Lingering, false, true)]
    [TestCase(ConnectionState.Closing, false, true)]
    [TestCase(ConnectionState.Muted, false, false)]
    [TestCase(ConnectionState.Killed, false, false)]
    public void TheState_DecidesOnRequestsAndReplies(ConnectionState state, bool begins, bool replies) =>
        Assert.That((In(state).MayBeginRequest, In(state).SendsReplies), Is.EqualTo((begins, replies)));

    [Test]
    public void AHalfClosedClient_IsServed_ButBeginsNoBlockingCommandAfterALongWait()
    {
        ConnectionLifecycle connection = In(ConnectionState.Open);
        connection.OnLongWaitEnded();
        connection.CloseIfGone();
        connection.OnInputEnded();
        Assert.That(connection is { MayBeginRequest: true, MayBeginBlocking: true, SendsReplies: true });
        connection.OnLongWaitEnded();
        Assert.That(connection is { MayBeginRequest: true, MayBeginBlocking: false });
        connection.CloseIfGone();
        Assert.That(connection is { MayBeginRequest: false, SendsReplies: true });
    }

    private static ConnectionLifecycle In(ConnectionState state)
    {
        ConnectionLifecycle connection = new(null!);
        connection.TryBecome(state);
        return connection;
    }
}
