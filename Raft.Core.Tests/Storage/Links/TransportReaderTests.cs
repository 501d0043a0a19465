using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using NUnit.Framework;
using Raft.Storage.Links;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>Contiguous input from a pipe or an epoll socket.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class TransportReaderTests
{
    private const int Megabyte = 1024 * 1024;

    private readonly Pipe _pipe = new(new PipeOptions(ZeroingPool.Instance, PipeScheduler.Inline, PipeScheduler.Inline,
        pauseWriterThreshold: 0, useSynchronizationContext: false));

    private TransportReader Reader =>
        field ??= new PipeTransport(new MemoryTransport(_pipe.Reader, new Pipe().Writer)).Reader;

    [Test]
    public async Task AMessageWithinOneRead_IsNotCopied()
    {
        Memory<byte> segment = _pipe.Writer.GetMemory(3);
        _pipe.Writer.Advance(3);
        await _pipe.Writer.FlushAsync();
        Assert.That(await Reader.ReadAsync());
        Assert.That(Reader.Unread.Span == segment.Span[..3]);
    }

    [Test]
    public async Task AnySequenceOfReadsAndConsumes_SeesTheStream([Range(1, 8)] int seed)
    {
        Random random = new(seed);
        byte[] stream = new byte[Megabyte];
        random.NextBytes(stream);
        int Size() => random.Next(1 << random.Next(1, 18)) + 1;
        for (int written = 0, consumed = 0; written < stream.Length;)
        {
            bool readsAhead = random.Next(2) == 0;
            if (readsAhead)
                _ = Reader.ReadAhead(Size());

            int count = Math.Min(Size(), stream.Length - written);
            await _pipe.Writer.WriteAsync(stream.AsMemory(written, count));
            Assert.That(Reader.Unread.Span.SequenceEqual(stream.AsSpan(consumed..written)), "until it is accepted");
            if (readsAhead)
                consumed += Consume(random);

            written += count;
            Assert.That(await Reader.ReadAsync(Size()));
            Assert.That(Reader.Unread.Span.SequenceEqual(stream.AsSpan(consumed..written)));
            consumed += Consume(random);
        }

        await _pipe.Writer.CompleteAsync();
        Assert.That(await Reader.ReadAsync(), Is.False);
    }

    /// <summary>A request with many small arguments always needs only a little more than has arrived.</summary>
    [Test]
    public async Task ALargeMessage_IsMovedABoundedNumberOfTimes([Values] bool isLengthKnown)
    {
        const int length = 16 * Megabyte;
        byte[] piece = new byte[4000];
        (long moved, ArraySegment<byte> before) = (0, default);
        while (Reader.Length < length)
        {
            await _pipe.Writer.WriteAsync(piece);
            await Reader.ReadAsync(isLengthKnown ? length : Reader.Length + 10);
            MemoryMarshal.TryGetArray(Reader.Unread, out ArraySegment<byte> now);
            moved += now.Array == before.Array && now.Offset == before.Offset ? 0 : before.Count;
            before = now;
            Assert.That(Reader.Capacity, Is.LessThan((8L * Reader.Length) + (128 * 1024)));
        }

        Assert.That(moved, Is.LessThan(2L * length));
        Reader.Consume(Reader.Length);
        _ = Reader.ReadAhead(1);
        Assert.That(Reader.Capacity, Is.Zero, "the buffer is released");
    }

    [Test]
    public async Task BothKindsOfSocket_TransferALargeMessageAndItsEnd([Values] bool avoidsSocketLoop)
    {
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        Transport near = await TcpDialer.ConnectAsync("127.0.0.1", ((IPEndPoint)listener.LocalEndPoint!).Port,
            TimeSpan.FromSeconds(30), tls: null, CancellationToken.None, avoidsSocketLoop);
        using Socket accepted = await listener.AcceptAsync();
        SocketTransport far = new(accepted);
        byte[] message = new byte[5 * Megabyte];
        new Random(1).NextBytes(message);
        Task sending = SendAsync();
        while (await near.Reader.ReadAsync(message.Length).AsTask().WaitAsync(TimeSpan.FromSeconds(30)))
            Assert.That(near.Reader.Length, Is.LessThanOrEqualTo(message.Length));

        await sending;
        Assert.That(near.Reader.Unread.Span.SequenceEqual(message));
        near.Close();

        async Task SendAsync()
        {
            await far.SendAsync(message);
            far.Shutdown();
        }
    }

    [Test]
    public async Task ARepeatedBurst_ComesToFitIntoOneRead_WhoseBufferIsThenReturned()
    {
        TimeSpan limit = TimeSpan.FromSeconds(30);
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        Transport near = await TcpDialer.ConnectAsync("127.0.0.1", ((IPEndPoint)listener.LocalEndPoint!).Port,
            limit, tls: null, CancellationToken.None, avoidsSocketLoop: false);
        using Socket far = await listener.AcceptAsync();
        byte[] burst = new byte[3000];
        for (int round = 0; round < 4; round++)
        {
            for (int left = await far.SendAsync(burst); left > 0; near.Reader.Consume(near.Reader.Length))
            {
                Assert.That(await near.Reader.ReadAsync().AsTask().WaitAsync(limit));
                left -= near.Reader.Length;
            }
        }

        Assert.That(near.Reader.Capacity, Is.InRange(burst.Length, Math.Max(4096, Transport.SegmentSize)));
        Task idle = near.Reader.ReadAhead(1);
        Assert.That(near.Reader.Capacity, Is.Zero, "it waits without a buffer");
        await far.SendAsync("x"u8.ToArray());
        await idle.WaitAsync(limit);
        Assert.That(await near.Reader.ReadAsync());
        Assert.That(near.Reader.Unread.ToArray(), Is.EqualTo("x"u8.ToArray()));
        near.Close();
    }

    [Test]
    public async Task APendingReadAhead_KeepsTheOrderAndNoLargeBuffer([Values] bool avoidsSocketLoop)
    {
        TimeSpan limit = TimeSpan.FromSeconds(30);
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        Transport near = await TcpDialer.ConnectAsync("127.0.0.1", ((IPEndPoint)listener.LocalEndPoint!).Port,
            limit, tls: null, CancellationToken.None, avoidsSocketLoop);
        using Socket far = await listener.AcceptAsync();
        byte[] message = new byte[Megabyte];
        new Random(1).NextBytes(message);
        Task sending = new SocketTransport(far).SendAsync(message).AsTask();
        while (near.Reader.Length < message.Length)
        {
            await near.Reader.ReadAhead(1).WaitAsync(limit);
            Assert.That(await near.Reader.ReadAsync());
        }

        await sending;
        _ = near.Reader.ReadAhead(1);
        Assert.That(near.Reader.Unread.Span.SequenceEqual(message));
        near.Reader.Consume(message.Length);
        Task<bool> idle = near.Reader.ReadAsync().AsTask();
        Assert.That(near.Reader.Capacity, Is.Zero);
        await far.SendAsync("x"u8.ToArray());
        Assert.That(await idle.WaitAsync(limit));
        Assert.That(near.Reader.Unread.ToArray(), Is.EqualTo("x"u8.ToArray()));
        near.Close();
    }

    private int Consume(Random random)
    {
        int count = random.Next(3) == 0 ? Reader.Length : random.Next(Reader.Length + 1);
        Reader.Consume(count);
        return count;
    }

    /// <summary>Erases a segment when the pipe releases it, so that a stale view shows.</summary>
    private sealed class ZeroingPool : MemoryPool<byte>
    {
        public static readonly ZeroingPool Instance = new();

        public override int MaxBufferSize => int.MaxValue;

        public override IMemoryOwner<byte> Rent(int minBufferSize = -1) => new Segment(new byte[minBufferSize]);

        protected override void Dispose(bool disposing)
        {
        }

        private sealed record Segment(Memory<byte> Memory) : IMemoryOwner<byte>
        {
            public void Dispose() => Memory.Span.Clear();
        }
    }
}
