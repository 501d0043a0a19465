using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// The inbound side of the <see cref="RaftNode{TResult}"/> handshake: answers a membership request, or admits a peer
/// and receives its frames. The peer need not be a known member, because a joining node has no configuration yet.
/// </summary>
internal sealed class NodeAcceptor(INodeTransport transport, TimeSpan timeout, INodeHost host, ILogger logger)
    : IDisposable
{
    private readonly Lock _lock = new();
    private readonly LoggedMessages _warned = new();
    private readonly List<(int NodeId, NodeConnection Connection)> _inbound = [];
    private readonly CancellationTokenSource _stop = new();
    private IDisposable? _listener;

    /// <summary>Starts listening.</summary>
    /// <exception cref="SocketException">The address cannot be bound.</exception>
    public void Start() => _listener = transport.Listen(ServeAsync, logger);

    /// <summary>Closes the connections of removed nodes. They learn of their removal when they reconnect.</summary>
    public void DisconnectRemoved(ClusterConfiguration committed)
    {
        lock (_lock)
        {
            foreach ((int nodeId, NodeConnection connection) in _inbound)
            {
                if (committed.HasRemoved(nodeId))
                    _ = Platform.Run(connection.Close); // closing takes locks, and the caller holds the consensus lock
            }
        }
    }

    /// <summary>
    /// Stops listening at once, so that a new node can bind the address, and closes the connections in the background.
    /// </summary>
    public void Dispose()
    {
        _listener?.Dispose();
        _ = Platform.Run(_stop.Cancel); // closing takes locks, and the caller may hold the consensus lock
    }

    private async Task ServeAsync(string remote, Func<CancellationToken, Task<Transport>> open)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        Platform.CancelAfter(limit, timeout);
        try
        {
            using NodeConnection connection = new(await open(limit.Token).ConfigureAwait(false));
            byte[] greeting = await connection.ReadFrameAsync(limit.Token).ConfigureAwait(false);
            if (await AnswerAsync(connection, greeting, limit.Token).ConfigureAwait(false) is not { } peer)
            {
                // Wait for the peer to close. Closing first could discard the reply.
                await connection.ReadFrameAsync(limit.Token).ConfigureAwait(false);
                return;
            }

            // A peer has a main connection, and may open extra ones (lanes) for large frames. Its protocol
            // version is checked on the main connection, so a lane relies on the version that all members speak.
            if (peer.Lane == PeerLane.Main)
            {
                // The first frame after the greeting shows the peer's version. No Raft message is handled before
                // this check.
                int protocol = NodeCodec.ProtocolOf(await connection.ReadFrameAsync(limit.Token).ConfigureAwait(false));
                if (host.Protocol.GetRefusalReason(protocol) is { } refusal)
                {
                    WarnOnce($"node {peer.From}", refusal);
                    return;
                }
            }

            connection.Transport.HasFrameChecksums = true;
            await ReceiveAsync(connection, peer).ConfigureAwait(false);
        }
        catch (CertificateRefusedException exception)
        {
            WarnOnce(HostPort.Parse(remote).Host, exception.Reason);
        }
        catch (Exception exception) when (LinkFailures.IsExpected(exception))
        {
            logger.LogDebug("A connection from {Remote} failed: {Reason}", remote, LinkFailures.ReasonOf(exception));
        }
    }

    /// <summary>Logs each refusal reason once per peer, because a refused peer keeps reconnecting.</summary>
    private void WarnOnce(string peer, string reason)
    {
        lock (_lock)
        {
            if (!_warned.Add($"{peer} {reason}"))
                return;
        }

        logger.LogWarning("Refused a connection from {Peer}: {Reason}", peer, reason);
    }

    /// <summary>
    /// Replies to the first frame, which is either a member's greeting or a membership request (join, remove, change of
    /// role). If the peer is admitted, returns its greeting.
    /// </summary>
    private async Task<Greeting?> AnswerAsync(NodeConnection connection, byte[] frame, CancellationToken limit)
    {
        ByteReader reader = PeerCodec.Open(frame);
        PeerFrame kind = PeerCodec.Kind(frame);
        Greeting? admitted = null;
        if (kind is PeerFrame.Greeting or PeerFrame.GreetingForLong)
        {
            Greeting greeting = NodeCodec.ReadGreeting(
                ref reader, kind == PeerFrame.Greeting ? PeerLane.Main : PeerLane.Long);
            NodeAnswer answer = host.AdmitPeer(greeting);
            NodeCodec.Write(connection.Queue, PeerFrame.GreetingReply, answer);
            admitted = answer.Reply == NodeReply.Done ? greeting : null;
        }
        else if (kind is PeerFrame.Question or PeerFrame.NamedJoin or PeerFrame.ChangeRequest
            or PeerFrame.VersionedJoin)
        {
            Task<NodeAnswer> answer = host.HandleRequestAsync(NodeCodec.ReadMembershipRequest(ref reader, kind));
            NodeCodec.Write(connection.Queue, PeerFrame.Answer, await answer.WaitAsync(limit).ConfigureAwait(false));
        }
        else
        {
            throw new FormatException("The first frame is not a handshake.");
        }

        connection.Queue.Flush();
        return admitted;
    }

    /// <summary>Receives frames until the connection ends.</summary>
    private async Task ReceiveAsync(NodeConnection connection, Greeting peer)
    {
        using CancellationTokenRegistration closing = _stop.Token.Register(connection.Close);
        bool isMain = peer.Lane == PeerLane.Main;
        lock (_lock)
            _inbound.Add((peer.From, connection));

        if (isMain)
            host.OnInboundConnected(peer.From, connection.Queue);

        try
        {
            await PeerReader.RunAsync(connection.Transport, peer.From, host, logger).ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                _inbound.Remove((peer.From, connection));

            if (isMain)
                host.OnInboundDisconnected(peer.From, connection.Queue);
        }
    }
}
