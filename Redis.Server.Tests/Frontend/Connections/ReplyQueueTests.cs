using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Clients;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Frontend.Connections;

internal sealed class ReplyQueueTests
{
    [Test]
    [Category("Threads")]
    public async Task ALongReply_IsSentInTheBlocksItWasWrittenIn()
    {
        const int values = 40;
        SlowTransport transport = new();
        SendQueue queue = new(transport, _ => { });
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
        transport.TakeAll();
        await queue.WaitUntilEmptyAsync().WaitAsync(Eventually.Limit);
        Assert.That(transport.Sent, Is.EqualTo((byte[])[.. "+first\r\n"u8, .. whole.Written, .. "+last\r\n"u8]));
        Assert.That(transport.LargestBuffer, Is.LessThanOrEqualTo(SendQueue.BlockSize));
        Assert.That(queue.QueuedBytes, Is.Zero);
        Assert.That(queue.Capacity, Is.LessThanOrEqualTo(2 * 64 * 1024), "an idle connection is small");
    }
}
