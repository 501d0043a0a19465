using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Raft.Core.Tests.Storage.Links;

[Platform("Linux")] // elsewhere, a shutdown need not end a pending receive in this way
[Category("Threads")]
internal sealed class TlsTransportTests
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(30);

    private X509Certificate2 _certificate = null!;
    private Socket _client = null!;
    private Socket _accepted = null!;

    [SetUp]
    public async Task ConnectAsync()
    {
        using X509Certificate2 authority = TestCertificates.Authority();
        _certificate = TlsHandshake.PrepareCertificate(TestCertificates.Signed(authority));
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        _client = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await _client.ConnectAsync(listener.LocalEndPoint!);
        _accepted = await listener.AcceptAsync();
    }

    [TearDown]
    public void Close()
    {
        _client.Dispose();
        _accepted.Dispose();
        _certificate.Dispose();
    }

    [Test]
    public async Task AHandshakeWithASilentClient_EndsWhenItIsCancelled()
    {
        using CancellationTokenSource limit = new();
        Task<Transport> accepting = AcceptAsync(limit.Token);

        await limit.CancelAsync();

        await Assert.ThrowsAsync<IOException>(() => accepting.WaitAsync(MaxWait));
        Assert.That(await _client.ReceiveAsync(new byte[1]).WaitAsync(MaxWait), Is.Zero);
    }

    [Test]
    public async Task AHandshakeThatIsReset_ThrowsAnIOException()
    {
        Task<Transport> accepting = AcceptAsync(CancellationToken.None);

        _client.Close(timeout: 0);

        await Assert.ThrowsAsync<IOException>(() => accepting.WaitAsync(MaxWait));
    }

    [Test]
    public async Task ARead_ContinuesOnTheSocketLoop_AlsoAfterOneWasCancelled()
    {
        await using SslStream client = NewClient();
        Transport server = await ShakeHandsAsync(client);
        Task<ReadResult> cancelled = server.Input.ReadAsync().AsTask();
        server.Input.CancelPendingRead();
        Assert.That((await cancelled.WaitAsync(MaxWait)).IsCanceled);

        Task<(long, string?)> reading = ReadAsync();
        await client.WriteAsync(new byte[5]);

        Assert.That(await reading.WaitAsync(MaxWait), Is.EqualTo((5L, "sockets")));

        async Task<(long, string?)> ReadAsync() =>
            ((await server.Input.ReadAsync().ConfigureAwait(false)).Buffer.Length, Thread.CurrentThread.Name);
    }

    [Test]
    public async Task ATransportThatHasEndedItsOutput_ReceivesUntilItIsShutDown()
    {
        await using SslStream client = NewClient();
        Transport server = await ShakeHandsAsync(client);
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

    [Test]
    public async Task AWriteAfterTheClose_FailsAsOnAPlainSocket()
    {
        await using SslStream client = NewClient();
        Transport server = await ShakeHandsAsync(client);

        server.Close();

        await Assert.ThrowsAsync<ObjectDisposedException>(() => server.Output.WriteAsync(new byte[1]).AsTask());
    }

    [Test]
    [LongInGate]
    public async Task AWriteOfSeveralRecords_ArrivesWhole()
    {
        await using SslStream client = NewClient();
        Transport server = await ShakeHandsAsync(client);
        byte[] sent = new byte[70_000];
        new Random(1).NextBytes(sent);
        byte[] received = new byte[sent.Length];
        await Task.WhenAll(server.SendAsync(sent).AsTask(), client.ReadExactlyAsync(received).AsTask())
            .WaitAsync(MaxWait);
        Assert.That(received.AsSpan().SequenceEqual(sent));
    }

    /// <summary>The alert ends the client's handshake in TLS 1.2, and its first read in TLS 1.3.</summary>
    [Test]
    public void AClientWhoseCertificateIsRefused_GetsTheAlertAndAdvice(
        [Values(SslProtocols.Tls12, SslProtocols.Tls13)] SslProtocols protocol)
    {
        SslServerAuthenticationOptions server = new()
        {
            ServerCertificate = _certificate,
            ClientCertificateRequired = true,
        };
        SslClientAuthenticationOptions client = new()
        {
            ClientCertificates = [_certificate],
            EnabledSslProtocols = protocol,
            RemoteCertificateValidationCallback = (_, shown, _, _) => _certificate.Equals(shown),
        };
        Task<Transport> accepting = TlsHandshake.AcceptAsync(_accepted, server, CancellationToken.None);

        Assert.That(async () => await ConnectAndReadAsync().WaitAsync(MaxWait), Throws.InstanceOf<IOException>()
            .With.Message.Match(
                "^TLS handshake: .* alert .*; if the other side has refused a certificate, its log says why$"));
        Assert.That(async () => await accepting.WaitAsync(MaxWait), Throws.InstanceOf<IOException>());

        async Task ConnectAndReadAsync()
        {
            Transport transport = await TlsHandshake.ConnectAsync(new(_client), client, CancellationToken.None);
            await transport.Input.ReadAsync();
        }
    }

    private SslStream NewClient() =>
        new(new NetworkStream(_client), leaveInnerStreamOpen: false, (_, shown, _, _) => _certificate.Equals(shown));

    private Task<Transport> AcceptAsync(CancellationToken cancellation) => TlsHandshake.AcceptAsync(
        _accepted, new SslServerAuthenticationOptions { ServerCertificate = _certificate }, cancellation);

    private async Task<Transport> ShakeHandsAsync(SslStream client)
    {
        Task<Transport> accepting = AcceptAsync(CancellationToken.None);
        await client.AuthenticateAsClientAsync("node").WaitAsync(MaxWait);
        return await accepting.WaitAsync(MaxWait);
    }
}
