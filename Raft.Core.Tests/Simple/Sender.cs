using NUnit.Framework;
using Raft.Core.Simple;

namespace Raft.Core.Tests.Simple;

/// <summary>Encodes messages as another node would, and passes them to the receiver.</summary>
internal sealed class Sender(int id, ListHost receiver, long? cluster = null) : ISimpleRaftHost
{
    public void Send(Action<IRaftCallbacks> send)
    {
        StoredState stored = new(id, [], new Random(id)) { ClusterId = cluster ?? receiver.Raft.Stored.ClusterId };
        MessageBatch messages = new(stored);
        send(new HeldOutputs(messages, stored));
        messages.SendAll(this);
    }

    public void Send(int to, ReadOnlySpan<byte> message) => Assert.That(receiver.Raft.Receive(message));

    public void Persist(ReadOnlySpan<byte> bytes, bool replace) => throw new NotSupportedException();

    public void Apply(long index, ReadOnlySpan<byte> command) => throw new NotSupportedException();
}
