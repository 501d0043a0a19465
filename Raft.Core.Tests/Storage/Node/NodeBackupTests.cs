using System.IO.Pipelines;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Backups work with the streams of a web server, however long they take.</summary>
[Category("Threads")]
public sealed class NodeBackupTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public void ABackup_OutlastsTheTimeout([Values] bool captures)
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            1, _ => new ScriptedMachine { Captures = captures, OnSave = _ => Platform.Sleep(11_000) });
        using MemoryStream backup = new();
        cluster[1].Call(node => node.BackupAsync(backup));
        Assert.That(backup.Length, Is.Positive);
    }

    [Test]
    public void AStop_WaitsForAStalledBackup_OnlyUntilTheTimeout()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(1, _ => new ScriptedMachine());
        using AsynchronousStream stalled = new() { FlushTime = Timeout.InfiniteTimeSpan };
        Task backup = cluster[1].Begin(node => node.BackupAsync(stalled));
        cluster[1].Stop();
        Assert.That(() => cluster.Await(backup), Throws.InstanceOf<RaftOutcomeUnknownException>());
    }

    [Test]
    public async Task ABackup_NeedsOnlyAsynchronousStreams([Values] bool captures)
    {
        byte[] state = new byte[3_000_000];
        new Random(1).NextBytes(state);
        ScriptedMachine machine = new() { Captures = captures, OnSave = stream => stream.Write(state) };
        await using RaftTestCluster<byte[]> cluster =
            await RaftTestCluster.StartAsync(1, _ => machine, TestCluster.Patient);
        using AsynchronousStream backup = new();
        await cluster[0].BackupAsync(backup);

        RaftNodeOptions restored = new()
        {
            Directory = "/raft",
            Address = "node:1",
            Disk = new MemoryDisk(),
            Transport = new MemoryNetwork().At("node:1"),
        };
        await RaftNode.RestoreAsync(restored, PipeReader.Create(backup.Written()).AsStream());
        ScriptedMachine copy = new();
        await using RaftNode<byte[]> node = await RaftNode.StartAsync(restored, copy);
        Assert.That(copy.Restored.AsSpan().SequenceEqual(state));
    }

    [Test]
    public async Task AnAbandonedBackup_EndsAtOnce_AndFreesTheStateMachine([Values] bool isCancelled)
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            1, _ => new ScriptedMachine { OnSave = WriteForEver }, TestCluster.Patient);
        Pipe stalled = new();
        using CancellationTokenSource cancellation = new();
        Task backup = cluster[0].BackupAsync(stalled.Writer.AsStream(), cancellation.Token);
        await stalled.Reader.ReadAsync();
        if (isCancelled)
        {
            await cancellation.CancelAsync();
            await Assert.CatchAsync<OperationCanceledException>(() => backup.WaitAsync(Limit));
            Assert.That(await cluster[0].ProposeAsync(new byte[] { 1 }), Is.EqualTo(new byte[] { 1 }));
        }
        else
        {
            await cluster[0].StopAsync(new CancellationToken(canceled: true)).WaitAsync(Limit);
            await Assert.CatchAsync<RaftOutcomeUnknownException>(() => backup.WaitAsync(Limit));
        }
    }

    [Test]
    public async Task AnExceptionOfSave_ReachesTheCaller()
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            1, _ => new ScriptedMachine { OnSave = _ => throw new NotSupportedException("no backups") });
        Assert.That(() => cluster[0].BackupAsync(Stream.Null), Throws.InstanceOf<NotSupportedException>());
    }

    [Test]
    public void ABackup_IsRefused_IfItsNodeFailsAfterTheReadWasConfirmed([Values] bool captures)
    {
        using SimulatedNodes<byte[]> cluster =
            SimulatedNodes.Start(1, _ => new ScriptedMachine { Captures = captures });
        using MemoryStream destination = new();
        cluster[1].MayFail = true;
        Task backup = cluster[1].Begin(node =>
        {
            _ = node.ReadAsync(() => Platform.TryWait(node.Completion, TimeSpan.FromSeconds(1)));
            return node.BackupAsync(destination);
        });
        cluster.RunFor(100);

        cluster[1].Run(() => cluster[1].Node.Member.Step(_ => throw new IOException("The disk has failed.")));

        Assert.That(() => cluster.Await(backup),
            Throws.TypeOf<RaftUnavailableException>().With.Message.Contains("The disk has failed."));
        Assert.That(destination.Length, Is.Zero);
    }

    private static void WriteForEver(Stream stream)
    {
        byte[] block = new byte[10_000];
        while (true)
            stream.Write(block);
    }

    /// <summary>Refuses synchronous calls, as the body of an ASP.NET response does.</summary>
    private sealed class AsynchronousStream : MemoryStream
    {
        public TimeSpan FlushTime { get; init; }

        public System.Buffers.ReadOnlySequence<byte> Written() => new(ToArray());

        public override void Write(byte[] buffer, int offset, int count) => throw new InvalidOperationException();

        public override void Flush() => throw new InvalidOperationException();

        public override Task FlushAsync(CancellationToken cancellationToken) =>
            Platform.Delay(FlushTime, cancellationToken);

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            base.Write(buffer.ToArray(), 0, buffer.Length);
            return ValueTask.CompletedTask;
        }
    }
}
