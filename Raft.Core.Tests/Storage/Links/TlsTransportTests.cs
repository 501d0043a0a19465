using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Raft.Core.Tests.Storage.Links;

[Platform("Linux")] // elsewhere, a shutdown need not end a pending receive in this way
internal sealed class TlsTransportTests
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(30);

    [Test]
    public async Task ATransportThatHasEndedItsOutput_ReceivesUntilItIsShutDown()
    {
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 certificate = TlsHandshake.PrepareCertificate(TestCertificates.Signed(authority));
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        using Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(listener.LocalEndPoint!);
        using Socket accepted = await listener.AcceptAsync();
        Task<Transport> accepting = TlsHandshake.AcceptAsync(
            accepted, new SslServerAuthenticationOptions { ServerCertificate = certificate }, CancellationToken.None);
        await using SslStream client = new(
            new NetworkStream(socket), leaveInnerStreamOpen: false, (_, shown, _, _) => certificate.Equals(shown));
        await client.AuthenticateAsClientAsync("node").WaitAsync(MaxWait);
        Transport server = await accepting.WaitAsync(MaxWait);
        await using Stream input = server.Input.AsStream();
        Task<int> receiving = input.ReadAsync(new byte[8]).AsTask();

        await server.SendAsync(new byte[3]);
        server.ShutdownSend();

        Assert.That(await client.ReadAsync(new byte[8]).AsTask().WaitAsync(MaxWait), Is.EqualTo(3));
        Assert.That(await client.ReadAsync(new byte[8]).AsTask().WaitAsync(MaxWait), Is.Zero);
        for (int length = 1; length <= 2; length++)
        {
            await client.WriteAsync(new byte[length]);
            Assert.That(await receiving.WaitAsync(MaxWait), Is.EqualTo(length));
            receiving = input.ReadAsync(new byte[8]).AsTask();
        }

        server.Shutdown();
        Assert.That(await receiving.WaitAsync(MaxWait), Is.Zero);
    }
}
