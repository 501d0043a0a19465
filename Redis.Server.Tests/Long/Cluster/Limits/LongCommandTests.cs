using System.Net.Sockets;
using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>A long-running command blocks access to the data, but not consensus.</summary>
[TestFixture]
[Category("Long")]
internal sealed class LongCommandTests
{
    [Test]
    public async Task ALeaderThatRunsALongCommand_KeepsLeadership()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, "--raft.proxy-response-timeout", "60000");
        TestNode leader = await cluster.LeaderAsync(), follower = await cluster.FollowerAsync();
        RaftInfo before = await leader.InfoAsync();
        using TestClient slow = await leader.ConnectAsync();
        using TestClient writer = await leader.ConnectAsync();
        Task<string> slept = slow.AskAsync("RAFT.DEBUG", "EXEC", "DEBUG", "SLEEP", "9"); // over two election timeouts

        // The first writes may overtake the command. The last one waits behind it.
        for (long index = before.Number("raft_current_index") + 1; !slept.IsCompleted; index++)
        {
            Task<string> written = writer.AskAsync("SET", "behind", "1");
            await Eventually.TrueAsync("the entry to reach the followers while the command runs",
                async () => (await follower.InfoAsync()).Number("raft_last_applied_index") >= index);
            Assert.That(await written, Is.EqualTo("+OK"));
        }

        Assert.That(await slept, Is.EqualTo("+OK"));
        RaftInfo after = await leader.InfoAsync();
        cluster.ReportIfFailed();
        Assert.That((after.Role, after.Term), Is.EqualTo(("leader", before.Term)));
        Assert.That(after.Number("raft_exec_throttled"), Is.GreaterThan(before.Number("raft_exec_throttled")));

        // A script is a log entry, so it blocks the data on all nodes at the same time.
        Assert.That(await writer.AskAsync("EVAL", "for i = 1, 30000000 do end return 'done'", "0"),
            Is.EqualTo("$done"));
        after = await leader.InfoAsync();
        Assert.That((after.Role, after.Term), Is.EqualTo(("leader", before.Term)));
    }

    [Test]
    public async Task ANodeThatRunsALongCommand_Votes()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        TestNode leader = await cluster.LeaderAsync();
        TestNode[] others = [.. cluster.Nodes.Where(node => node != leader)];
        using TestClient busy = await others[0].ConnectAsync();
        await busy.SendAsync(TestClient.Encode(new Request("RAFT.DEBUG", "EXEC", "DEBUG", "SLEEP", "60")));
        RaftInfo before = await others[1].InfoAsync();
        leader.Process.Kill();
        // Whichever of the two becomes leader needs the other's vote, and then its acknowledgement.
        await Eventually.TrueAsync("another leader to commit",
            async () => await others[1].InfoAsync() is { LeaderId: > 0 } info
            && info.LeaderId != before.LeaderId
            && info.Number("raft_commit_index") > before.Number("raft_commit_index"));
        Task<Reply> slept = busy.ReadAsync();
        Assert.That(slept.IsCompleted, Is.False, "it runs on");
        others[0].Process.Kill();
        try
        {
            await slept;
        }
        catch (Exception exception) when (exception is IOException or SocketException)
        {
            // It was killed.
        }
    }
}
