using NUnit.Framework;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>The states in which a connection can be.</summary>
internal sealed class ConnectionLifecycleTests
{
    [Test]
    public void WhateverTheOrderOfTwoReasons_TheStrongerOneHolds()
    {
        foreach (EndReason first in Enum.GetValues<EndReason>())
        {
            foreach (EndReason second in Enum.GetValues<EndReason>())
            {
                ConnectionLifecycle connection = After(first, second);
                EndReason stronger = StateAfter(second) > StateAfter(first) ? second : first;
                Assert.That((connection.State, connection.Reason), Is.EqualTo((StateAfter(stronger), stronger)));
            }
        }
    }

    [TestCase(EndReason.None, true, true)]
    [TestCase(EndReason.RoleChanged, true, true)]
    [TestCase(EndReason.NodeStopping, true, true)]
    [TestCase(EndReason.Quit, false, true)]
    [TestCase(EndReason.UserDeleted, false, true)]
    [TestCase(EndReason.ScriptOverdue, false, false)]
    [TestCase(EndReason.OutputLimit, false, false)]
    public void TheReason_DecidesWhetherRequestsBegin_AndRepliesAreSent(EndReason reason, bool begins, bool replies) =>
        Assert.That((After(reason).MayBeginRequest, After(reason).SendsReplies), Is.EqualTo((begins, replies)));

    [Test]
    public void OnlyARetiringConnection_Quiesces_AndOnlyThenLingers()
    {
        Assert.That(After().TryBecome(ConnectionState.Quiescing, EndReason.RoleChanged), Is.False);
        ConnectionLifecycle connection = After(EndReason.RoleChanged);
        Assert.That(connection.TryBecome(ConnectionState.Lingering, connection.Reason), Is.False);
        Assert.That(connection.TryBecome(ConnectionState.Quiescing, connection.Reason));
        Assert.That((connection.MayBeginRequest, connection.SendsReplies), Is.EqualTo((false, true)));
        Assert.That(connection.TryBecome(ConnectionState.Lingering, connection.Reason) && connection.ReadsAfterEnd);
    }

    [Test]
    public void AHalfClosedClient_IsServed_ButBeginsNoBlockingCommandAfterALongWait()
    {
        ConnectionLifecycle connection = new();
        connection.OnLongWaitEnded();
        connection.CloseIfGone();
        connection.OnInputEnded();
        Assert.That(connection is { MayBeginRequest: true, MayBeginBlocking: true, SendsReplies: true });
        connection.OnLongWaitEnded();
        Assert.That(connection is { MayBeginRequest: true, MayBeginBlocking: false });
        connection.CloseIfGone();
        Assert.That(connection is { MayBeginRequest: false, SendsReplies: true });
    }

    private static ConnectionState StateAfter(EndReason reason) => ConnectionLifecycle.StateAfter(reason);

    private static ConnectionLifecycle After(params EndReason[] reasons)
    {
        ConnectionLifecycle connection = new();
        foreach (EndReason reason in reasons)
            connection.TryBecome(StateAfter(reason), reason);

        return connection;
    }
}
