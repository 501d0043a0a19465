using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Commands;

/// <summary>
/// The ways in which a blocking command ends other than by a push, which is compared with Redis elsewhere.
/// </summary>
internal sealed class WaitingTests
{
    private const string ForceUnblocked =
        "-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)\r\n";

    [Test]
    public void AWait_EndsAtItsDeadlineInClusterTime()
    {
        using LocalExecutor local = new() { Now = 1000 };
        Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("BLPOP", "a", "0.5"));
        Assert.That(local.Waiting.IsWaiting, Is.True);
        Assert.That(local.Databases.Blocked.EarliestDeadline, Is.EqualTo(1500));
        local.Tick(1499);
        Assert.That(received.Replies, Is.Empty);
        local.Tick(1500);
        Assert.That(received.Replies, Is.EqualTo(new[] { "1:1 *-1\r\n" }));
        Assert.That(local.Run("RPUSH", "a", "x").AsString, Is.EqualTo("1"), "nobody takes it any more");
        Assert.That(local.Run("LLEN", "a").AsString, Is.EqualTo("1"));
    }

    /// <summary>
    /// An entry after the deadline finds the wait already ended, even if it pushes the awaited element.
    /// </summary>
    [Test]
    public void APushAfterTheDeadline_ServesTheNextInLine()
    {
        using LocalExecutor local = new() { Now = 1000 };
        Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("BLPOP", "a", "0.5"));
        local.RunRaw(new Request("BLPOP", "a", "0"));
        local.Now = 2000;
        local.Run("RPUSH", "a", "x");
        Assert.That(received.Replies, Is.EqualTo(new[] { "1:1 *-1\r\n", "1:2 *2\r\n$1\r\na\r\n$1\r\nx\r\n" }));
    }

    [TestCase(UnblockReason.TimedOut, "*-1\r\n")]
    [TestCase(UnblockReason.Error, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")]
    public void AWait_CanBeEndedFromOutsideOnce(object reason, string reply)
    {
        using LocalExecutor local = new();
        Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("BZPOPMIN", "a", "b", "0"));
        local.Waiting.Unblock(new EntryPosition(1, 1), (UnblockReason)reason);
        local.Waiting.Unblock(new EntryPosition(1, 1), (UnblockReason)reason);
        Assert.That(received.Replies, Is.EqualTo(new[] { "1:1 " + reply }));
        Assert.That(local.Databases.Blocked.Count, Is.Zero);
    }

    [Test]
    public void ANewLeader_EndsAllWaitsInOrder()
    {
        using LocalExecutor local = new();
        Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("BLPOP", "a", "b", "0"));
        local.RunRaw(new Request("BLMOVE", "b", "c", "LEFT", "LEFT", "10"));
        local.Waiting.UnblockAll();
        Assert.That(received.Replies, Is.EqualTo(new[] { "1:1 " + ForceUnblocked, "1:2 " + ForceUnblocked }));
        Assert.That(local.Databases.Blocked.EarliestDeadline, Is.EqualTo(long.MaxValue));
    }

    [TestCase("0.401", 1500)]
    [TestCase("0.5", 1500)]
    [TestCase("0.501", 1600)]
    [TestCase("0", long.MaxValue)]
    public void TimeoutsWithinATenthOfASecond_ShareOneEntry(string timeout, long due)
    {
        using LocalExecutor local = new() { Now = 1000 };
        local.Waiting.Replies = new Received();
        local.RunRaw(new Request("BLPOP", "a", timeout));
        Assert.That(local.Databases.Blocked.NextDueTime, Is.EqualTo(due));
    }

    [Test]
    public void Nothing_WaitsWhereNoLateReplyCanBeDelivered()
    {
        using LocalExecutor local = new();
        Assert.That(local.Run("BLPOP", "a", "0").IsNull, Is.True);
        Assert.That(local.Run("BLMPOP", "0", "1", "a", "LEFT").IsNull, Is.True);
        Assert.That(local.Databases.Blocked.Count, Is.Zero);
    }

    private sealed class Received : IWaiterReplies
    {
        private static readonly RespWriter Writer = new();

        public List<string> Replies { get; } = [];

        public RespWriter Begin(EntryPosition waiter)
        {
            Writer.Clear();
            return Writer;
        }

        public void End(EntryPosition waiter) => Replies.Add($"{waiter} {Encoding.Latin1.GetString(Writer.Written)}");
    }
}
