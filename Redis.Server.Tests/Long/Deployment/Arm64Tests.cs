using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Deployment;

/// <summary>
/// The program published for linux-arm64, under qemu, in a cluster with this build. The Arm64 target runs this.
/// </summary>
[Category("Long")]
[Platform("Linux")]
[SupportedOSPlatform("linux")]
internal sealed class Arm64Tests
{
    // What processors could do differently: floating point, conversions, hashes, bit operations and random choices.
    private const string Script = """
        for i = 1, 40 do
          local x = i / 7 + ARGV[1]
          redis.call('RPUSH', 'math', math.sin(x), math.exp(x), math.log(x), x ^ 1.7, x * x + 0.1, math.random(),
            tostring(0 / 0), bit.tobit(x * 1e18), cjson.encode({x}), redis.sha1hex(x))
          redis.call('INCRBYFLOAT', 'float', x)
          redis.call('ZINCRBY', 'scores', x, i % 9)
          redis.call('GEOADD', 'places', x * 3, x * 2, x)
          redis.call('PFADD', 'distinct', x)
          redis.call('SADD', 'set', x, i)
          redis.call('HSET', 'hash', redis.call('SPOP', 'set'), redis.call('PFCOUNT', 'distinct'))
          redis.call('SETBIT', 'bits', i * 97, 1)
          redis.call('XADD', 'stream', '*', 'bits', redis.call('BITCOUNT', 'bits'))
        end
        redis.call('ZUNIONSTORE', 'union', 2, 'scores', 'places', 'WEIGHTS', 0.3, 1e-9)
        return redis.call('GEOSEARCHSTORE', 'near', 'places', 'FROMLONLAT', 1, 1, 'BYRADIUS', 9000, 'km', 'STOREDIST')
        """;

    [Test]
    public async Task AnArm64Node_HasTheSameData_AsFollowerAndAsLeader()
    {
        if (!File.Exists(Environment.GetEnvironmentVariable("REDIS_RAFT_ARM64_SERVER")))
            Assert.Ignore("REDIS_RAFT_ARM64_SERVER does not name the program; the Arm64 target publishes it.");

        // Without comparisons in the background, which would repair a difference before this test sees it.
        using TestCluster cluster = await TestCluster.FormAsync(2, "--raft.digest-interval", "0",
            "--raft.election-timeout", "15000", "--raft.response-timeout", "20000",
            "--raft.connection-timeout", "20000", "--raft.proxy-response-timeout", "60000");
        try
        {
            TestNode first = cluster.Nodes[0], arm = cluster.Place("arm64", LoopbackPorts.Next());
            Assert.That(await first.AskAsync("EVAL", Script, "0", "0.1"), Is.EqualTo(":40"));
            Assert.That(await first.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            arm.Program = WriteLauncher(cluster.Root);
            arm.Start();
            await arm.ReadyAsync();
            Assert.That(await arm.AskAsync("RAFT.CLUSTER", "JOIN", first.Address), Is.EqualTo("+OK"));
            await cluster.AssertAlikeAsync();
            Assert.That(await first.AskAsync("EVAL", Script, "0", "0.2"), Is.EqualTo(":80"));
            await cluster.AssertAlikeAsync();

            long id = (await arm.InfoAsync()).NodeId;
            Assert.That(await first.AskAsync("RAFT.TRANSFER_LEADER", $"{id}"), Is.EqualTo("+OK"));
            Assert.That(await cluster.LeaderAsync(), Is.SameAs(arm));
            first.Process.Kill();
            Assert.That(await arm.AskAsync("EVAL", Script, "0", "0.3"), Is.EqualTo(":120"));
            Assert.That(await arm.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            first.Start();
            await first.ReadyAsync();
            await cluster.AssertAlikeAsync();
            foreach (TestNode node in (TestNode[])[first, arm])
                Assert.That((await node.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1));
        }
        catch
        {
            cluster.Report();
            throw;
        }
    }

    /// <summary>The settings spare the emulator a huge address space, and code that is compiled twice.</summary>
    private static string WriteLauncher(string directory)
    {
        string path = Path.Combine(directory, "emulated");
        File.WriteAllText(path, """
            #!/bin/sh
            export DOTNET_EnableWriteXorExecute=0 DOTNET_GCHeapHardLimit=20000000 DOTNET_TC_CallCountThreshold=FFFF
            exec "$REDIS_RAFT_QEMU" -cpu cortex-a72 "$REDIS_RAFT_ARM64_SERVER" "$@"
            """);
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        return path;
    }
}
