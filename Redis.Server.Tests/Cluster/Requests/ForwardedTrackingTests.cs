using NUnit.Framework;

namespace Redis.Server.Tests.Cluster;

/// <summary>
/// A follower that lets the leader answer its clients cannot track their reads. It does so beside a member of release
/// 0.1.0 and, as here, when it lacks the password that the others demand.
/// </summary>
[Category("Long")]
internal sealed class ForwardedTrackingTests()
    : SharedCluster(2, "--raft.follower-proxy", "yes", "--raft.cluster-password", "secret")
{
    [Test]
    public async Task NoClientCachesWhatNobodyTracks()
    {
        TestNode leader = await Cluster.LeaderAsync(), follower = await Cluster.FollowerAsync();
        using TestClient admin = await leader.ConnectAsync(), earlier = await follower.ConnectAsync();
        Assert.That(await earlier.AskAsync("SET", "key", "value"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("tracking to be accepted",
            async () => await earlier.AskAsync("CLIENT", "TRACKING", "ON") == "+OK");
        Assert.That(await admin.AskAsync("CONFIG", "SET", "requirepass", "secret"), Is.EqualTo("+OK"));
        try
        {
            await Eventually.TrueAsync("tracking to be refused", async () =>
                (await follower.AskAsync("CLIENT", "TRACKING", "ON")).StartsWith("-ERR this node forwards reads",
                    StringComparison.Ordinal));
            Assert.That(await follower.AskAsync("CLIENT", "TRACKING", "ON", "BCAST"), Is.EqualTo("+OK"));
            Assert.That(await earlier.AskAsync("GET", "key"), Does.StartWith("-MOVED "));
        }
        finally
        {
            await admin.AskAsync("CONFIG", "SET", "requirepass", "");
        }
    }
}
