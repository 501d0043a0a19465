using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>"Restore a past moment" in docs/operations.md, line by line.</summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class PointInTimeWalkTests
{
    private const string Section = "Restore a past moment";

    [Test]
    public async Task AFlushAllIsUndone_WithEveryEarlierWritePresent()
    {
        Page page = Page.ReadAll("operations.md");
        using Machines machines = await Machines.StartAsync(1, machine => $"10.0.0.{machine}");
        machines.Write(1, "node.conf", page.Block("Back up and restore", "backup-every"));
        await machines.LeaveRunningAsync(1, new Example("redis-raft-server node.conf --dir /var/lib/redis-raft "
            + "--raft.addr node1.example:6379 --raft.bootstrap node1.example:6379 --protected-mode no "
            + "--backup-archive-every 1", ""));
        await machines.ExpectAsync(1, "redis-cli SET greeting hello", "OK");
        await machines.ExpectAsync(1, "redis-raft-server backup node1.example:6379 --to /mnt/backup", "written");
        await machines.TypeAsync(1, "for i in $(seq 200); do echo RPUSH orders $i; done | redis-cli");
        await machines.TypeAsync(1, "redis-cli FLUSHALL; redis-cli SET later 1");

        Example search = page.Find(Section, "redis-raft-server backup log");
        await machines.ExpectAsync(1, search.Command, " FLUSHALL");
        await machines.FollowAsync(1, WithoutNames(search));
        string index = Regex.Match(await machines.TypeAsync(1, search.Command), @" (\d+) .* FLUSHALL").Groups[1].Value;
        await machines.FollowAsync(
            1, WithoutNames(page.Find(Section, "redis-raft-server restore")).With("4711", index));

        Assert.That((await machines.TypeAsync(1, "redis-cli LRANGE orders 0 -1")).Split(
            '\n', StringSplitOptions.RemoveEmptyEntries),
            Is.EqualTo(Enumerable.Range(1, 200).Select(number => $"{number}")));
        Assert.That(
            await machines.TypeAsync(1, "redis-cli GET greeting; redis-cli EXISTS later"), Does.StartWith("hello\n0"));
        Assert.That(page.NotFollowed(Section), Is.Empty);
    }

    /// <summary>Ids and times differ in each run.</summary>
    private static Example WithoutNames(Example example) =>
        example with { Output = Regex.Replace(example.Output, @"139d2eae|2026[-0-9]+[T ][0-9:.]+Z?", "…") };
}
