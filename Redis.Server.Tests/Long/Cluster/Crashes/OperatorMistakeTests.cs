using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Crashes;

/// <summary>
/// Operator mistakes that silently endanger data. Each is detected and reported, and no data is lost.
/// </summary>
[Category("Long")]
internal sealed class OperatorMistakeTests() : FreshCluster(3)
{
    [Test]
    public async Task ALeaderWhoseClockIsAnHourAhead_DeletesNoLock_AndStepsDown()
    {
        TestNode wrong = await Cluster.LeaderAsync();
        Assert.That(await wrong.AskAsync("SET", "lock", "mine", "PX", "1800000"), Is.EqualTo("+OK"));
        await wrong.AskAsync("CONFIG", "SET", "raft.clock-offset", "3600000");
        Assert.That(await wrong.AskAsync("SET", "another", "1"), Is.EqualTo("+OK").Or.StartsWith("-MOVED"));

        TestNode right = await Eventually.GetAsync("another node to lead",
            async () => await Cluster.LeaderAsync() is { } leader && leader != wrong ? leader : null);
        long left = long.Parse((await right.AskAsync("PTTL", "lock"))[1..], CultureInfo.InvariantCulture);
        Assert.That(left, Is.InRange(1_700_000, 1_800_000));
        // The measured difference includes the delay of a message.
        await wrong.PrintedAsync("The clock of this node is 360", " s ahead of the clocks of most nodes");
        await Eventually.TrueAsync("the new leader to say whose clock is wrong", async () =>
            (await right.InfoAsync()).Fields.Values.Any(
                value => value.Contains("clock_ahead_ms=3", StringComparison.Ordinal)));
    }

    [Test]
    public async Task ARolledBackDataDirectory_IsDetectedAndRepaired()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        string backup = Path.Combine(Cluster.Root, "backup");
        await follower.TerminateAsync();
        Copy(follower.Directory, backup);
        follower.Start();
        await follower.ReadyAsync();
        for (int i = 0; i < 20; i++)
            Assert.That(await leader.AskAsync("RPUSH", "acknowledged", $"{i}"), Is.EqualTo($":{i + 1}"));
        await Cluster.SettledAsync();

        await follower.TerminateAsync();
        Directory.Delete(follower.Directory, recursive: true);
        Copy(backup, follower.Directory);
        follower.Start();
        await follower.ReadyAsync();
        await Cluster.SettledAsync();
        await follower.PrintedAsync("an older copy was restored");
        Assert.That((await follower.InfoAsync()).Number("raft_forgotten_index"), Is.GreaterThan(20));
        Assert.That(await follower.AskAsync("RAFT.DEBUG", "EXEC", "LLEN", "acknowledged"), Is.EqualTo(":20"));
    }

    [Test]
    public async Task ACopyOfADataDirectory_DoesNotStartBesideItsOriginal()
    {
        TestNode original = await Cluster.FollowerAsync();
        Copy(original.Directory, Path.Combine(Cluster.Root, "copy"));
        TestNode copy = Cluster.Open("copy", LoopbackPorts.Next());
        Assert.That(await copy.Process.ExitAsync(), Is.Not.Zero);
        Assert.That(copy.Output,
            Does.Contain($"runs at {original.Address} already").And.Contain("is a copy of its data directory"));
        Assert.That(original.IsRunning);
    }

    private static void Copy(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (string file in Directory.EnumerateFiles(from)
            .Where(file => !file.EndsWith(".lock", StringComparison.Ordinal)))
        {
            File.Copy(file, Path.Combine(to, Path.GetFileName(file)));
        }
    }
}
