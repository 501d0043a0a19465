using System.ComponentModel;
using System.IO.Pipelines;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Tests whether peers would accept a certificate before the node begins to use it, by running both sides of a TLS
/// handshake in memory. That applies every check that a real peer would apply, including those of the system's TLS
/// library, such as its minimum key size.
/// </summary>
internal static class TlsRehearsal
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    // Each side continues inside the other's write, so the whole handshake normally runs on the calling thread.
    private static readonly PipeOptions Inline = new(readerScheduler: PipeScheduler.Inline,
        writerScheduler: PipeScheduler.Inline, pauseWriterThreshold: 0, useSynchronizationContext: false);

    /// <summary>Returns why the handshake fails, or null if it succeeds.</summary>
    public static string? FindFault(SslServerAuthenticationOptions server, SslClientAuthenticationOptions client)
    {
        Pipe toServer = new(Inline), toClient = new(Inline);
        using TlsHandshake.TlsStream accepting = Open(toServer, toClient), dialing = Open(toClient, toServer);
        Task<string?[]> both = Task.WhenAll(
            RunAsync(() => accepting.AuthenticateAsServerAsync(server), toClient),
            RunAsync(() => dialing.AuthenticateAsClientAsync(client), toServer));
        if (!both.Wait(Timeout))
            return "the handshake does not end";
        return dialing.RefusalReason ?? accepting.RefusalReason ?? both.Result[0] ?? both.Result[1];
    }

    private static TlsHandshake.TlsStream Open(Pipe input, Pipe output) =>
        new(new DelegateStream(input.Reader.AsStream().ReadAsync, output.Writer.AsStream().WriteAsync));

    private static async Task<string?> RunAsync(Func<Task> authenticate, Pipe output)
    {
        try
        {
            await authenticate().ConfigureAwait(false);
            return null;
        }
        catch (Exception exception) when (exception is AuthenticationException or IOException or Win32Exception
            or CryptographicException or InvalidOperationException or NotSupportedException)
        {
            return exception.GetBaseException().Message;
        }
        finally
        {
            await output.Writer.CompleteAsync().ConfigureAwait(false); // the other side must not wait for more
        }
    }
}
