using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>An exception on a thread of the library stops its node, and not the process.</summary>
[Category("Threads")]
public sealed class BackgroundFaultTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task AFaultInATick_StopsTheNode()
    {
        await using RaftNode<byte[]> node = await StartAsync(new MemoryDisk());
        node.Member.Replica.Ticked += () => throw new NotSupportedException();
        Assert.That(() => node.Completion.WaitAsync(Limit), Throws.TypeOf<NotSupportedException>());
    }

    [Test]
    public async Task AFaultInASync_StopsTheNode()
    {
        await using RaftNode<byte[]> node = await StartAsync(new MemoryDisk());
        node.Member.Replica.Files!.Log!.Statistics.Measured = _ => throw new NotSupportedException();
        await WriteUntilFailedAsync(node);
    }

    [Test]
    public async Task AFaultWhileASegmentIsPrepared_StopsTheNode()
    {
        BreakingDisk disk = new();
        await using RaftNode<byte[]> node = await StartAsync(disk);
        disk.IsBroken = true;
        await node.ProposeAsync(new byte[100_000]); // over a quarter of the first segment
        await WriteUntilFailedAsync(node);
    }

    private static async Task<RaftNode<byte[]>> StartAsync(IDisk disk)
    {
        RaftNodeOptions options = new()
        {
            Directory = "/raft",
            Address = "node:1",
            Disk = disk,
            Transport = new MemoryNetwork().At("node:1"),
        };
        RaftNode<byte[]> node = await RaftNode.StartAsync(options, new ScriptedMachine());
        await node.ProposeAsync(new byte[1]);
        return node;
    }

    private static async Task WriteUntilFailedAsync(RaftNode<byte[]> node)
    {
        await TestCluster.UntilAsync(() =>
        {
            _ = node.ProposeAsync(new byte[4096]);
            return node.Completion.IsCompleted;
        });
        Assert.That(() => node.Completion,
            Throws.TypeOf<StorageException>().With.InnerException.TypeOf<NotSupportedException>());
    }

    private sealed class BreakingDisk() : DelegatingDisk(new MemoryDisk())
    {
        public bool IsBroken { get; set; }

        public override void Rename(string from, string to)
        {
            if (IsBroken && to.Contains("raft.log", StringComparison.Ordinal))
                throw new NotSupportedException();

            base.Rename(from, to);
        }
    }
}
