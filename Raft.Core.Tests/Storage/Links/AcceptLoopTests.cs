using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>The listener keeps accepting, whatever happens to individual connections.</summary>
[TestFixture]
[Category("Threads")]
internal sealed class AcceptLoopTests
{
    [Test]
    public async Task AFailedAccept_DoesNotEndTheLoop()
    {
        using Socket listener = Listen();
        Queue<SocketError> errors = new(
            [SocketError.TooManyOpenSockets, SocketError.TooManyOpenSockets, SocketError.ConnectionReset]);
        TaskCompletionSource<Socket> taken = new();
        Task accepting = AcceptLoop.RunAsync(
            () => errors.TryDequeue(out SocketError error)
                ? throw new SocketException((int)error) : listener.AcceptAsync(),
            taken.SetResult,
            NullLogger.Instance);
        using Socket client = await ConnectAsync(listener);
        (await taken.Task.WaitAsync(TimeSpan.FromSeconds(30))).Dispose();
        listener.Dispose();
        await accepting.WaitAsync(TimeSpan.FromSeconds(30));
    }

    [Test]
    public async Task AConnectionThatCannotBeServed_IsClosed_AndTheNextOneIsAccepted()
    {
        using Socket listener = Listen();
        int count = 0;
        TaskCompletionSource<Socket> taken = new();
        Task accepting = AcceptLoop.RunAsync(
            listener.AcceptAsync,
            socket => (count++ == 0 ? throw new InvalidOperationException("a defect") : taken).SetResult(socket),
            NullLogger.Instance);
        using Socket first = await ConnectAsync(listener);
        Assert.That(await first.ReceiveAsync(new byte[1]).WaitAsync(TimeSpan.FromSeconds(30)), Is.Zero, "it is closed");
        using Socket second = await ConnectAsync(listener);
        (await taken.Task.WaitAsync(TimeSpan.FromSeconds(30))).Dispose();
        listener.Dispose();
        await accepting.WaitAsync(TimeSpan.FromSeconds(30));
    }

    private static Socket Listen()
    {
        Socket listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        return listener;
    }

    private static async Task<Socket> ConnectAsync(Socket listener)
    {
        Socket client = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await client.ConnectAsync(listener.LocalEndPoint!);
        return client;
    }
}
