using System.IO.Pipelines;
using NUnit.Framework;
using Raft.Storage.Links;
using Raft.Storage.Testing;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Tests.Frontend.Connections;

/// <summary>
/// A request abandoned while its connection is being established must never be sent. Otherwise a client is told that
/// the request had no effect although it did.
/// </summary>
[TestFixture]
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class PendingConnectionTests
{
    private readonly TaskCompletionSource<Transport> _dial = new();
    private readonly Pipe _wire = new();

    private PipeTransport Dialled => new(new MemoryTransport(new Pipe().Reader, _wire.Writer));

    private long BytesSent => _wire.Reader.TryRead(out ReadResult result) ? result.Buffer.Length : 0;

    [Test]
    public void AnAbandonedRequest_IsNotSent_OnceConnected()
    {
        PendingConnection transport = new(_dial.Task);
        Task sending = transport.SendAsync(new byte[7]).AsTask();
        Assert.That(transport.TryAbandon());
        _dial.SetResult(Dialled);
        Assert.That(async () => await sending, Throws.InstanceOf<ObjectDisposedException>());
        Assert.That(BytesSent, Is.Zero);
        Assert.That(transport.TryAbandon(), "still nothing");
    }

    [Test]
    public async Task ASentRequest_CannotBeAbandoned()
    {
        PendingConnection transport = new(_dial.Task);
        Task sending = transport.SendAsync(new byte[7]).AsTask();
        _dial.SetResult(Dialled);
        await sending;
        Assert.That(transport.TryAbandon(), Is.False);
        Assert.That(BytesSent, Is.EqualTo(7));
    }
}
