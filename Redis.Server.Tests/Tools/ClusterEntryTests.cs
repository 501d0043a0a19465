using NUnit.Framework;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Tools;

/// <summary>INIT and JOIN, as local-cluster and restore send them on an overloaded machine.</summary>
internal sealed class ClusterEntryTests
{
    /// <param name="replies">The outcome of each attempt. Exactly these must be made.</param>
    /// <param name="states">The node's state at each query; a dash if the query times out.</param>
    /// <param name="failure">The result.</param>
    [TestCase("OK", "", null)]
    [TestCase("timeout OK", "joining - joining uninitialized", null)]
    [TestCase("timeout", "- joining loading up", null)]
    [TestCase("ERR timeout OK", "uninitialized uninitialized", null)]
    [TestCase("timeout timeout timeout ERR", "uninitialized uninitialized uninitialized uninitialized", "ERR")]
    public void TheCommand_IsRepeated_OnlyWhileTheNodeIsNoMember(string replies, string states, string? failure)
    {
        Queue<string> attempts = new(replies.Split(' '));
        Queue<string> answers = new(states.Split(' ', StringSplitOptions.RemoveEmptyEntries));
        ClusterEntry entry = new(
            () => attempts.Dequeue() is var reply and not "timeout"
                ? new RespReply(reply, [], reply == "ERR") : throw new IOException("timed out"),
            () => answers.Dequeue() is var state and not "-" ? new RaftInfo($"raft_state:{state}") : null,
            () => { });

        Assert.That(entry.Run(_ => { }), Is.EqualTo(failure));
        Assert.That(attempts.Concat(answers), Is.Empty);
    }
}
