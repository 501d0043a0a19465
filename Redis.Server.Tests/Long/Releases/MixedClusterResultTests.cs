using System.Text;
using NUnit.Framework;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// The previous release, on its own runtime, shares a cluster with nodes of this one that use all vector instructions,
/// only those of 128 bits as on Arm, and none.
/// </summary>
[Category("Long")]
internal sealed class MixedClusterResultTests
{
    // The counter shows how often the command ran before the script had used up its instructions.
    private const string Repeat = "while true do redis.call(unpack(ARGV)) redis.call('incr', 'calls') end";

    // The releases may report different sizes, so all nodes must store that of the leader.
    private const string StoreSize = "redis.call('set', 'size', redis.call('memory', 'usage', KEYS[1]) or 0)";

    [Test]
    public async Task AllNodes_GiveTheSameReplies_StoreTheSameBytes_AndChargeScriptsAlike()
    {
        string earlier = await ReleaseBuild.ServerAsync(Released.Previous);
        using TestCluster cluster = new("--enable-debug-command", "yes", "--script-max-instructions", "1000000");
        using TestClient old = await StartAsync(cluster, earlier);
        using TestClient wide = await StartAsync(cluster, program: null);
        using TestClient narrow = await StartAsync(cluster, program: null, "DOTNET_EnableAVX2");
        using TestClient scalar = await StartAsync(cluster, program: null, "DOTNET_EnableHWIntrinsic");
        await cluster.FormAsync();
        (_, string version) = await ExternalProcess.RunAsync(new(earlier, ["--version"]), TimeSpan.FromMinutes(1));
        Assert.That(version, Does.Contain($"runtime={Released.PreviousRuntime}."));

        FastPathRequests requests = new(seed: 1);
        for (int step = 0; step < 1200; step++)
        {
            (string write, string[] reads) = requests.Next();
            Assert.That(await wide.AskAsync(write.Split(' ')), Does.Not.StartWith("-"), write);
            if (step % 25 == 0)
            {
                string[] repeated = (step % 2 == 0 ? write : reads[0]).Split(' ');
                Assert.That(await old.AskAsync(["EVAL", Repeat, "0", .. repeated]), Does.Contain("instructions"));
            }

            if (write.Contains(" PX 1 ", StringComparison.Ordinal))
                await AwaitExpiryAsync(old);

            string key = reads[^1].Split(' ')[^1];
            Assert.That(await wide.AskAsync("EVAL", StoreSize, "1", key), Is.EqualTo("(nil)"));
            await AssertSameRepliesAsync(step, [.. reads, "GET calls", "GET size"], old, wide, narrow, scalar);
            await AssertSameRepliesAsync(step, [$"MEMORY USAGE {key}"], wide, narrow, scalar);
        }

        await cluster.AssertAlikeAsync();
    }

    private static async Task<TestClient> StartAsync(TestCluster cluster, string? program, params string[] switchedOff)
    {
        TestNode node = cluster.Place($"node{cluster.Nodes.Count}", LoopbackPorts.Next());
        Directory.CreateDirectory(node.Directory);
        node.Program = program;
        node.Start(switchedOff.ToDictionary(name => name, _ => "0"));
        await node.ReadyWithoutVectorsAsync();
        return await node.ConnectAsync();
    }

    /// <summary>Waits until the fields that expire at once are removed, so that no read precedes that.</summary>
    private static async Task AwaitExpiryAsync(TestClient client)
    {
        await client.AskAsync("SET", "timer", "1", "PX", "2");
        await Eventually.TrueAsync("the expiry", async () => await client.AskAsync("EXISTS", "timer") == ":0");
        for (int hash = 0; hash < 4; hash++)
            await client.AskAsync("HDEL", $"h{hash}", "none");
    }

    private static async Task AssertSameRepliesAsync(int step, string[] reads, params TestClient[] clients)
    {
        Request[] requests = [.. reads.Select(Request.Parse)];
        Reply[][] replies = await Task.WhenAll(clients.Select(client => client.PipelineAsync(requests)));
        foreach ((int read, Reply expected) in replies[0].Index())
        {
            Assert.That(expected.Kind, Is.Not.EqualTo('-'), reads[read]);
            for (int node = 1; node < clients.Length; node++)
            {
                Assert.That(Encoding.Latin1.GetString(replies[node][read].Raw),
                    Is.EqualTo(Encoding.Latin1.GetString(expected.Raw)), $"step {step}, node {node}: {reads[read]}");
            }
        }
    }
}
