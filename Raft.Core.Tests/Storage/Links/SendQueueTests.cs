using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Links;

[Category("Threads")]
internal sealed class SendQueueTests
{
    private SlowTransport _transport = null!;

    [SetUp]
    public void Connect() => _transport = new SlowTransport();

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
        Assert.That(_transport.Sent.SequenceEqual(expected)); // NUnit takes seconds to compare so many bytes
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

    [Test]
    public async Task AfterTheShutdown_NothingIsSent([Values] bool isIdle)
    {
        SendQueue queue = new(_transport, _ => { });
        queue.Append("last"u8);
        queue.Flush();
        if (isIdle)
            await TakeAllAsync(queue);

        queue.ShutdownWhenSent();
        await TakeAllAsync(queue);
        queue.Append("late"u8);
        queue.Flush();
        Assert.That(_transport.Sent, Is.EqualTo("last"u8.ToArray()));
    }

    private async Task TakeAllAsync(SendQueue queue)
    {
        _transport.TakeAll();
        await queue.WaitUntilEmptyAsync().WaitAsync(TimeSpan.FromSeconds(10));
    }
}
