using System.Buffers.Binary;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Reused payloads and reads never show one call the data of another.</summary>
[NonParallelizable] // a test that listens to the meter makes every call allocate
[Category("Threads")]
public sealed class PooledMemoryTests
{
    [Test]
    public async Task PayloadsOfAnySize_ArriveIntact_AlthoughTheirCallersOverwriteThem()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(3, _ => new Checksums());
        await Task.WhenAll(Enumerable.Range(1, 12).Select(caller => Task.Run(async () =>
        {
            Random random = new(caller);
            byte[] buffer = new byte[100_000];
            for (int call = 0; call < 40; call++)
            {
                Memory<byte> payload = buffer.AsMemory(0, random.Next(call % 10 == 0 ? buffer.Length : 3000));
                random.NextBytes(payload.Span);
                long expected = Crc32C.Of(payload.Span);
                Task<long> proposal = call % 2 == 0 ? cluster[caller % 3].ProposeAsync(payload)
                    : cluster[caller % 3].ProposeAsync(payload, Guid.NewGuid(), default);
                payload.Span.Clear();
                Assert.That(await proposal, Is.EqualTo(expected));
                Assert.That(await cluster[call % 3].ReadValueAsync(static own => own, expected), Is.EqualTo(expected));
            }
        })));
    }

    [Test]
    public async Task APayloadThatWasKeptAllTheSame_ThrowsInsteadOfShowingOtherBytes()
    {
        Checksums machine = new();
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => machine);
        for (int round = 0; round < 20; round++)
        {
            await Task.WhenAll(cluster[0].ProposeEach(Enumerable.Repeat<ReadOnlyMemory<byte>>(new byte[16_000], 10)));
            if (round > 1)
                Assert.That(() => machine.First!.Value.ToArray(), Throws.InstanceOf<ObjectDisposedException>());
        }
    }

    [Test]
    public async Task ATypedStateMachine_MayKeepItsEntry()
    {
        Keeper machine = null!;
        await using RaftTestCluster<int> cluster = await RaftTestCluster.StartAsync(1, _ => machine = new());
        for (int call = 0; call < 30; call++)
            await machine.ProposeAsync(new string('x', 16_000));

        Assert.That(machine.First!.Value.Payload.Span.Count((byte)'x'), Is.EqualTo(16_000));
    }

    [Test]
    public async Task AWrite_AllocatesItsTaskAndAReadNothing()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => new Checksums());
        byte[] payload = new byte[1024];
        List<long> writes = [], reads = [];
        for (int call = 0; call < 41; call++)
        {
            long before = GC.GetAllocatedBytesForCurrentThread();
            Task write = cluster[0].ProposeAsync(payload);
            writes.Add(GC.GetAllocatedBytesForCurrentThread() - before);
            await write;
            before = GC.GetAllocatedBytesForCurrentThread();
            ValueTask<int> read = cluster[0].ReadValueAsync(static number => number, call);
            reads.Add(GC.GetAllocatedBytesForCurrentThread() - before);
            Assert.That(await read, Is.EqualTo(call));
        }

        Assert.That(writes.Order().ElementAt(20), Is.LessThan(100));
        Assert.That(reads.Order().ElementAt(20), Is.Zero);
    }

    [Test]
    public async Task ARead_KeepsItsOutcome_UntilItIsAwaited()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => new Checksums());
        ValueTask<int> early = cluster[0].ReadValueAsync(Invert, 1);
        ValueTask<int> failing = cluster[0].ReadValueAsync(Invert, 0);
        for (int number = 2; number < 20; number++)
            Assert.That(await cluster[0].ReadValueAsync(Invert, number), Is.EqualTo(100 / number));

        Assert.That(await early, Is.EqualTo(100));
        await Assert.ThrowsAsync<DivideByZeroException>(failing.AsTask);

        static int Invert(int number) => 100 / number;
    }

    private sealed class Checksums : IStateMachine<long>, IResultFormat<long>
    {
        public ReadOnlyMemory<byte>? First { get; private set; }

        public bool KeepsPayloads => false;

        public long Apply(in LogEntry entry)
        {
            First ??= entry.Payload;
            return Crc32C.Of(entry.Payload.Span);
        }

        public void Save(Stream snapshot) => snapshot.WriteByte(0);

        public void Restore(Stream snapshot) => snapshot.ReadByte();

        public byte[] Write(long result) => BitConverter.GetBytes(result);

        public long Read(ReadOnlySpan<byte> bytes) => BinaryPrimitives.ReadInt64LittleEndian(bytes);
    }

    private sealed class Keeper() : RaftStateMachine<int, string, int>(0, JsonSerializerOptions.Default)
    {
        public LogEntry? First { get; private set; }

        protected override int Apply(string command)
        {
            First ??= Entry;
            return ++State;
        }
    }
}
