using System.Net.Sockets;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Peers;

/// <summary>Sends RESP requests to other nodes on dedicated connections, with this node's login.</summary>
internal sealed class NodeClient(ServerOptions options, TransportDialer dial)
{
    public const string TlsAdvice = "with port 0 and a tls-port, all nodes need tls-cluster yes";

    /// <summary>Whether this node accepts only TLS, but connects without it. That suits a single node only.</summary>
    public bool LacksTls => options is { Port: 0, Tls.Port: > 0, PeersUseTls: false };

    /// <summary>Opens a connection to another node.</summary>
    public TransportDialer Dial => dial;

    /// <summary>Sends one request on a new connection. Returns its reply, or the error of the login.</summary>
    /// <exception cref="IOException">No reply arrived.</exception>
    public async Task<RespReply> CallAsync(string address, IReadOnlyList<string> words, CancellationToken cancellation)
    {
        using RespClient client = await DialAsync(address, cancellation).ConfigureAwait(false);
        try
        {
            return await LogInAsync(client, options.PeerCredentials, cancellation).ConfigureAwait(false)
                ?? await client.CallAsync(words, cancellation).ConfigureAwait(false);
        }
        catch (IOException exception) when (LacksTls)
        {
            throw new IOException($"{exception.Message} ({TlsAdvice})", exception);
        }
    }

    /// <summary>A node's reply to RAFT.HEALTH, or null if none arrives. It needs no login, so none can fail.</summary>
    public async Task<string?> GetHealthAsync(string address, CancellationToken cancellation)
    {
        try
        {
            using RespClient client = await DialAsync(address, cancellation).ConfigureAwait(false);
            return (await client.CallAsync(["RAFT.HEALTH"], cancellation).ConfigureAwait(false)).Text;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return null;
        }
    }

    /// <summary>
    /// Opens a connection for several requests. If <paramref name="login"/> is null, this node's peer credentials are
    /// used.
    /// </summary>
    /// <exception cref="IOException">The connection or the login failed.</exception>
    public async Task<RespClient> ConnectAsync(string address, (string User, string Password)? login,
        CancellationToken cancellation)
    {
        RespClient client = await DialAsync(address, cancellation).ConfigureAwait(false);
        try
        {
            RespReply? refusal =
                await LogInAsync(client, login ?? options.PeerCredentials, cancellation).ConfigureAwait(false);
            return refusal is null ? client : throw new IOException($"{address} answers: {refusal}");
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Verifies by a handshake that the node with the given id listens at an address, and closes the connection.
    /// </summary>
    /// <exception cref="NodeRemovedException">This node was removed from the cluster.</exception>
    /// <exception cref="IOException">The node is not at that address; the message says why.</exception>
    public async Task VerifyPeerAsync(Func<PeerIdentity> self, int nodeId, string address,
        CancellationToken cancellation)
    {
        try
        {
            PeerConnection connection = await PeerHandshake.ConnectAsync(
                dial, address, self, nodeId, PeerPurpose.Relay, cancellation).ConfigureAwait(false);
            connection.Transport.Close();
        }
        catch (Exception exception) when (IsConnectionFailure(exception))
        {
            throw new IOException(exception.Message, exception);
        }
    }

    /// <summary>Returns the error reply if the login is refused, and otherwise null.</summary>
    private async Task<RespReply?> LogInAsync(RespClient client, (string User, string Password)? login,
        CancellationToken cancellation)
    {
        if ((login ?? options.FallbackCredentials) is not var (user, password))
            return null;
        RespReply reply = await client.CallAsync(["AUTH", user, password], cancellation).ConfigureAwait(false);
        if (reply is { IsError: true } && login == options.PeerCredentials && options.FallbackCredentials is { } other)
            reply = await client.CallAsync(["AUTH", other.User, other.Password], cancellation).ConfigureAwait(false);

        return reply is { IsError: true } ? reply : null;
    }

    private async Task<RespClient> DialAsync(string address, CancellationToken cancellation)
    {
        try
        {
            Transport transport = await dial(address, cancellation).ConfigureAwait(false);
            return new RespClient(transport, transport.Close);
        }
        catch (Exception exception) when (IsConnectionFailure(exception))
        {
            throw new IOException(exception.Message, exception);
        }
    }

    private static bool IsConnectionFailure(Exception exception) =>
        exception is SocketException or ObjectDisposedException or OperationCanceledException;
}
