using System.ComponentModel;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>Runs the TLS handshake on a connected socket. If it fails, the socket is closed.</summary>
internal static class TlsHandshake
{
    /// <summary>Runs the server's side of the handshake.</summary>
    /// <exception cref="CertificateRefusedException">The client's certificate is missing or not trusted.</exception>
    /// <exception cref="IOException">The handshake failed for another reason, or was cancelled.</exception>
    public static Task<Transport> AcceptAsync(
        Socket socket, SslServerAuthenticationOptions options, CancellationToken cancellation) =>
        RunAsync(SocketLoop.RegisterAccepted(socket),
            stream => stream.AuthenticateAsServerAsync(options, cancellation));

    /// <summary>
    /// Records why a certificate validation callback rejects a certificate, because <see cref="SslStream"/> does not
    /// report that. The handshake then throws a <see cref="CertificateRefusedException"/> with the reason.
    /// </summary>
    /// <param name="sender">The callback's first argument.</param>
    /// <param name="reason">The reason, for the operator.</param>
    public static void SetRefusalReason(object sender, string? reason) => ((TlsStream)sender).RefusalReason = reason;

    /// <summary>
    /// Makes a certificate that was loaded from PEM files usable for TLS, and takes ownership of it. Windows cannot use
    /// a key that exists only in memory, so on Windows the result is an imported copy.
    /// </summary>
    public static X509Certificate2 PrepareCertificate(X509Certificate2 certificate)
    {
        if (!OperatingSystem.IsWindows())
            return certificate;

        using (certificate)
            return X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pkcs12), password: null);
    }

    /// <summary>Pairs a prepared certificate with the chain that is sent after it.</summary>
    /// <param name="certificate">This node's certificate.</param>
    /// <param name="chain">The certificates that came with it. As in OpenSSL, all but a root are sent.</param>
    /// <param name="authorities">Supplies further intermediate certificates.</param>
    internal static SslStreamCertificateContext CreateContext(
        X509Certificate2 certificate, X509Certificate2Collection chain, X509Certificate2Collection authorities)
    {
        var context = SslStreamCertificateContext.Create(certificate, [.. chain, .. authorities], offline: true);
        X509Certificate2Collection wanted = [.. chain.Where(link => !IsSelfIssued(link))];
        if (wanted.All(context.IntermediateCertificates.Contains))
            return context;

        // .NET ends the chain at the first root that it knows, and so drops a cross-signed copy of that root, which
        // peers with an older root need. With a trust list that has no root, it follows the chain to its end.
        var whole = SslStreamCertificateContext.Create(
            certificate, wanted, offline: true, SslCertificateTrust.CreateForX509Collection(wanted));
        return IntermediatesOf(whole).Length > IntermediatesOf(context).Length ? whole : context;
    }

    /// <summary>The chain between a certificate and its root. On Windows, .NET's own list includes the root.</summary>
    internal static X509Certificate2[] IntermediatesOf(SslStreamCertificateContext context)
    {
        X509Certificate2[] chain = [.. context.IntermediateCertificates];
        bool endsWithRoot = OperatingSystem.IsWindows() && chain.Length > 0 && IsSelfIssued(chain[^1]);
        return endsWithRoot ? chain[..^1] : chain;
    }

    internal static Task<Transport> ConnectAsync(
        SocketTransport socket, SslClientAuthenticationOptions options, CancellationToken cancellation) =>
        RunAsync(socket, stream => stream.AuthenticateAsClientAsync(options, cancellation));

    private static bool IsSelfIssued(X509Certificate2 certificate) =>
        certificate.SubjectName.RawData.AsSpan().SequenceEqual(certificate.IssuerName.RawData);

    private static async Task<Transport> RunAsync(SocketTransport socket, Func<TlsStream, Task> authenticate)
    {
        HandshakeStream plain = new(socket);
        TlsStream stream = new(plain);
        try
        {
            await authenticate(stream).ConfigureAwait(false);
            plain.EndHandshake();
            return new TlsTransport(socket, stream);
        }
        catch (Exception exception) when (exception is AuthenticationException or OperationCanceledException
            or InvalidOperationException or NotSupportedException or Win32Exception) // and so SocketException
        {
            socket.Close();
            await stream.DisposeAsync().ConfigureAwait(false);
            throw stream.Explain(exception);
        }
        catch
        {
            socket.Close();
            await stream.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    internal sealed class TlsStream(Stream inner) : SslStream(inner)
    {
        private bool _hasReceived;

        public string? RefusalReason { get; set; }

        /// <summary>In TLS 1.3, a client learns only at its first read that its certificate was refused.</summary>
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            _hasReceived ? base.ReadAsync(buffer, cancellationToken) : ReadFirstAsync(buffer, cancellationToken);

        /// <summary>Names the cause of a failed handshake. The stream's own message only refers to it.</summary>
        public IOException Explain(Exception exception)
        {
            if (RefusalReason is { } reason)
                return new CertificateRefusedException(reason, exception);

            // OpenSSL's errors have this type. One of them is the peer's alert, which does not say what was refused.
            Exception cause = exception.GetBaseException();
            string advice = cause is CryptographicException
                ? "; if the other side has refused a certificate, its log says why" : "";
            return new IOException($"TLS handshake: {cause.Message}{advice}", exception);
        }

        private async ValueTask<int> ReadFirstAsync(Memory<byte> buffer, CancellationToken cancellation)
        {
            try
            {
                int count = await base.ReadAsync(buffer, cancellation).ConfigureAwait(false);
                _hasReceived = count > 0;
                return count;
            }
            catch (IOException exception) when (exception.GetBaseException() is CryptographicException)
            {
                throw Explain(exception);
            }
        }
    }

    /// <summary>
    /// Continues on the thread pool after each read of the handshake. Validating a certificate is slow, and the thread
    /// that completes the read also serves other sockets, including those that carry heartbeats.
    /// </summary>
    private sealed class HandshakeStream(SocketTransport socket) : DelegateStream(socket.ReceiveAsync, socket.SendAsync)
    {
        private volatile bool _hasHandshakeEnded;

        public void EndHandshake() => _hasHandshakeEnded = true;

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            _hasHandshakeEnded || buffer.IsEmpty
                ? base.ReadAsync(buffer, cancellationToken) : ReadAndYieldAsync(buffer, cancellationToken);

        private async ValueTask<int> ReadAndYieldAsync(Memory<byte> buffer, CancellationToken cancellation)
        {
            int received = await base.ReadAsync(buffer, cancellation).ConfigureAwait(false);
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            return received;
        }
    }
}
