using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// Programs built on streams, lists and scripts, on three nodes whose leader is killed midway: accepted jobs are
/// completed and failed ones retried. Skipped with a message if the program is not installed.
/// </summary>
[Category("Long")]
[Category("Nightly")]
[TestFixture]
internal sealed class JobQueueTests() : SharedCluster(3, TestCluster.ProductTiming)
{
    private const int Jobs = 100;

    [Test]
    public async Task BullMQ()
    {
        await RequireAsync("node", "-e", "require('bullmq')", "BullMQ is not installed (NODE_PATH).");
        await WorkAsync("node", "jobs-bullmq.js", "ZCARD", "{bull}:work:completed");
    }

    [Test]
    public async Task SocketIO()
    {
        const string Parts = "require('@socket.io/redis-streams-adapter'); require('socket.io-client')";
        await RequireAsync("node", "-e", Parts, "Socket.IO's adapter for Redis streams is not installed (NODE_PATH).");
        await WorkAsync("node", "jobs-socketio.js", "XLEN", "socket.io");
    }

    /// <summary>RQ has no cluster mode, so the nodes proxy its requests.</summary>
    [Test]
    public async Task RQ()
    {
        const string Python = "/usr/bin/python3";
        await RequireAsync(Python, "-c", "import rq", "RQ is not installed (python3-rq).");
        await PassOnAsync("yes");
        try
        {
            await WorkAsync(Python, "jobs_rq.py", "ZCARD", "rq:finished:default");
        }
        finally
        {
            await PassOnAsync("no");
        }
    }

    private static async Task RequireAsync(string interpreter, string option, string code, string absence)
    {
        if (InstalledProgram.Find(Path.GetFileName(interpreter)) is null
            || (await ExternalProcess.RunAsync(interpreter, option, code)).Code != 0)
        {
            Assert.Ignore(absence);
        }
    }

    private async Task PassOnAsync(string value)
    {
        foreach (TestNode node in Cluster.Running)
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.follower-proxy", value), Is.EqualTo("+OK"));
    }

    /// <summary>Runs a script that does the jobs, and kills the leader once a third of them is counted.</summary>
    private async Task WorkAsync(string interpreter, string script, params string[] count)
    {
        TestNode leader = await Cluster.LeaderAsync();
        string path = Path.Combine(TestContext.CurrentContext.TestDirectory, "ClientLibraries", script);
        Task<(int Code, string Output)> program = ExternalProcess.RunAsync(
            interpreter, [path, $"{Jobs}", .. Cluster.Nodes.Select(node => $"{node.Port}")]);
        await Eventually.TrueAsync("a third of the jobs to be done", async () => program.IsCompleted
            || (await leader.AskAsync(count) is [':', .. string done]
                && int.Parse(done, CultureInfo.InvariantCulture) > Jobs / 3));
        leader.Process.Kill();
        (int code, string output) = await program;
        Assert.That((code, output.Trim()), Is.EqualTo((0, "ok")));
    }
}
