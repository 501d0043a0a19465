using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

internal sealed class PublishedMessagesTests
{
    /// <summary>Each letter is a message, and "a" has the number 1.</summary>
    [TestCase("ab a abc", "abc")]
    [TestCase("abc b bcd c de", "abcde")]
    [TestCase("a a ab ab", "ab")]
    public void OverlappingBatches_DeliverEachMessageOnce(string batches, string delivered)
    {
        Recorder subscriber = new();
        CommandContext context = EngineState.Create();
        context.Observers = subscriber;
        PublishedMessages messages = new(context);
        foreach (string batch in batches.Split(' '))
        {
            ShardWriter entry = new ShardWriter().Text("other").Number(batch[0] - 'a');
            entry.List(batch.ToArray(), letter => entry.Text("news").Text($"{letter}"));
            ShardReader reader = new(entry.ToArray());
            messages.Apply(ref reader);
        }

        Assert.That(subscriber.Received.ToString(), Is.EqualTo(delivered));
    }

    private sealed class Recorder : NodeObservers
    {
        public StringBuilder Received { get; } = new();

        public override void Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message) =>
            Received.Append(Encoding.ASCII.GetString(message));
    }
}
