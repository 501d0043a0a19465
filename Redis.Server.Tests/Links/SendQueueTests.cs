using System.Runtime.InteropServices;
using NUnit.Framework;
using Raft.Storage;
using Redis.Server.Frontend;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Links;

internal sealed class SendQueueTests
{
    private SlowTransport _transport = null!;

    [SetUp]
    public void Connect() => _transport = new SlowTransport();

    [Test]
    public async Task ALongReply_IsSentInTheBlocksItWasWrittenIn()
    {
        const int values = 40;
        SendQueue queue = new(_transport, _ => { });
        using RespWriter reply = new() { UsesBlocks = true }, whole = new();
        foreach (RespWriter writer in new[] { reply, whole })
        {
            writer.ArrayHeader(values);
            for (int i = 0; i < values; i++)
                writer.BulkString([.. Enumerable.Repeat((byte)i, i * 1000)]);
        }

        queue.Append("+first\r\n"u8);
        reply.MoveTo(new ReplyQueue(queue));
        Assert.That(reply.Length, Is.Zero);
        queue.Append("+last\r\n"u8);
        Assert.That(queue.QueuedBytes, Is.EqualTo(whole.Length + 15));
        Assert.That(queue.Capacity, Is.LessThan(whole.Length + (2 * SendQueue.BlockSize)), "there is one copy of it");
        queue.Flush();
        await TakeAllAsync(queue);
        Assert.That(_transport.Sent, Is.EqualTo((byte[])[.. "+first\r\n"u8, .. whole.Written, .. "+last\r\n"u8]));
        Assert.That(_transport.LargestBuffer, Is.LessThanOrEqualTo(SendQueue.BlockSize));
        Assert.That(queue.QueuedBytes, Is.Zero);
        Assert.That(queue.Capacity, Is.LessThanOrEqualTo(2 * 64 * 1024), "an idle connection is small");
    }

    [Test]
    [Category("Long")]
    public async Task DataAppendedDuringASend_IsSentAfterIt_InOrder([Values(1, 5_000, 300_000)] int length)
    {
        SendQueue queue = new(_transport, _ => { });
        List<byte> expected = [];
        for (int i = 0; i < 20; i++)
        {
            byte[] bytes = [.. Enumerable.Repeat((byte)i, length + i)];
            expected.AddRange(bytes);
            queue.Append(bytes);
            queue.Flush();
            if (i % 3 == 0)
                _transport.TakeOne();
        }

        await TakeAllAsync(queue);
        Assert.That(_transport.Sent, Is.EqualTo(expected));
    }

    [Test]
    public async Task WhenIdle_ItReleasesItsMemory_AndStaysUsable()
    {
        SendQueue queue = new(_transport, _ => { });
        queue.Append("first"u8);
        queue.TrimExcess();
        queue.Flush();
        queue.TrimExcess();
        Assert.That(queue.Capacity, Is.Positive, "it is at work");
        await TakeAllAsync(queue);
        queue.TrimExcess();
        Assert.That(queue.Capacity, Is.Zero);
        queue.Append("second"u8);
        queue.Flush();
        await queue.WaitUntilEmptyAsync();
        Assert.That(_transport.Sent, Is.EqualTo("firstsecond"u8.ToArray()));
    }

    [Test]
    public void Closing_DiscardsQueuedData()
    {
        SendQueue queue = new(_transport, _ => { });
        queue.Append(new byte[1_000_000]);
        queue.Flush();
        queue.Close();
        queue.Append(new byte[10]);
        queue.Flush();
        Assert.That(_transport.Sent, Has.Count.EqualTo(SendQueue.BlockSize), "what was on its way");
        Assert.That(queue.QueuedBytes, Is.Zero);
        Assert.That(queue.WaitUntilEmptyAsync().IsCompleted);
    }

    private async Task TakeAllAsync(SendQueue queue)
    {
        _transport.TakeAll();
        await queue.WaitUntilEmptyAsync().WaitAsync(TimeSpan.FromSeconds(10));
    }

    /// <summary>Every send blocks until the test releases it.</summary>
    private sealed class SlowTransport : ISendTarget
    {
        private readonly Lock _lock = new();
        private TaskCompletionSource? _sending;
        private bool _takesAll;

        public List<byte> Sent { get; } = [];

        public int LargestBuffer { get; private set; }

        public ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
        {
            lock (_lock)
            {
                Assert.That(_sending, Is.Null, "one send at a time");
                Sent.AddRange(bytes.Span);
                MemoryMarshal.TryGetArray(bytes, out ArraySegment<byte> segment);
                LargestBuffer = Math.Max(LargestBuffer, segment.Array!.Length);
                _sending = _takesAll ? null : new TaskCompletionSource();
                return _sending is null ? default : new ValueTask(_sending.Task);
            }
        }

        public void TakeAll()
        {
            lock (_lock)
                _takesAll = true;

            TakeOne();
        }

        public void TakeOne()
        {
            TaskCompletionSource? sending;
            lock (_lock)
                (sending, _sending) = (_sending, null);

            sending?.SetResult();
        }

        public void Shutdown()
        {
        }
    }
}
