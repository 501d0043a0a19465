using System.Net.Sockets;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Asks another node a single question: connects, logs in as nodes do, and closes the connection.</summary>
internal sealed class NodeClient(ServerOptions options, TransportDialer dial)
{
    /// <summary>The reply, which may be an error reply; also the one that refused the login.</summary>
    /// <exception cref="IOException">There was no answer, for whatever reason.</exception>
    public async Task<RespReply> AskAsync(string address, IReadOnlyList<string> words, CancellationToken cancellation)
    {
        using RespClient client = await DialAsync(address, cancellation).ConfigureAwait(false);
        return await LogInAsync(client, options.NodeLogin, cancellation).ConfigureAwait(false)
            ?? await client.CallAsync(words, cancellation).ConfigureAwait(false);
    }

    /// <summary>A connection for several requests, with this login or, if it is null, with that of nodes.</summary>
    /// <exception cref="IOException">There is none; the message says why.</exception>
    public async Task<RespClient> ConnectAsync(string address, (string User, string Password)? login,
        CancellationToken cancellation)
    {
        RespClient client = await DialAsync(address, cancellation).ConfigureAwait(false);
        try
        {
            return await LogInAsync(client, login ?? options.NodeLogin, cancellation).ConfigureAwait(false) is { } refusal
                ? throw new IOException($"{address} answers: {refusal}")
                : client;
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    /// <summary>Checks by a handshake that a node is at an address, and closes the connection.</summary>
    /// <exception cref="NodeRemovedException">This node was removed from the cluster.</exception>
    /// <exception cref="IOException">That node is not there; the message says what is.</exception>
    public async Task MeetAsync(Func<PeerIdentity> self, int nodeId, string address, CancellationToken cancellation)
    {
        try
        {
            PeerConnection connection = await PeerHandshake.ConnectAsync(
                dial, address, self, nodeId, PeerPurpose.Proxy, cancellation).ConfigureAwait(false);
            connection.Transport.Close();
        }
        catch (Exception exception) when (IsEnd(exception))
        {
            throw new IOException(exception.Message, exception);
        }
    }

    /// <summary>Null, or the error if the login was refused.</summary>
    private static async Task<RespReply?> LogInAsync(RespClient client, (string User, string Password)? login,
        CancellationToken cancellation)
    {
        RespReply? reply = login is var (user, password)
            ? await client.CallAsync(["AUTH", user, password], cancellation).ConfigureAwait(false)
            : null;
        return reply is { IsError: true } ? reply : null;
    }

    private async Task<RespClient> DialAsync(string address, CancellationToken cancellation)
    {
        try
        {
            Transport transport = await dial(address, cancellation).ConfigureAwait(false);
            return new RespClient(transport, transport.Close);
        }
        catch (Exception exception) when (IsEnd(exception))
        {
            throw new IOException(exception.Message, exception);
        }
    }

    private static bool IsEnd(Exception exception) =>
        exception is SocketException or ObjectDisposedException or OperationCanceledException;
}
