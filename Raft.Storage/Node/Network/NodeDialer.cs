using System.Collections.Concurrent;
using System.Globalization;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// The outbound side of the <see cref="RaftNode{TResult}"/> handshake: opens links to members, and sends single
/// membership requests.
/// </summary>
internal sealed class NodeDialer(RaftNodeOptions options, INodeTransport transport, INodeHost host) : IPeerHost
{
    /// <summary>The application version that each peer has named on the latest main connection to it.</summary>
    public ConcurrentDictionary<int, int> Offers { get; } = new();

    /// <summary>The peers whose protocol was too old in their latest reply, and the tick count of that.</summary>
    public ConcurrentDictionary<int, (int Protocol, long RepliedAt)> OutdatedPeers { get; } = new();

    public TimeSpan ReconnectInterval { get; } = TimeSpan.FromMilliseconds(100);

    public IReadOnlyList<string> SeedAddresses => options.Members;

    public string OwnAddress => options.Address;

    public void OnRemoved() => host.OnRemoved();

    /// <summary>
    /// The protocol that a peer has just named, if it is too old. An older reply does not count, because this node may
    /// be unable to dial the upgraded peer.
    /// </summary>
    public int? OutdatedProtocolOf(int nodeId) =>
        OutdatedPeers.TryGetValue(nodeId, out (int Protocol, long RepliedAt) peer)
        && Platform.TickCount - peer.RepliedAt < NodeConnection.HandshakeTimeout(options).TotalMilliseconds
            ? peer.Protocol : null;

    public async Task<PeerConnection> ConnectAsync(
        int nodeId, string address, PeerLane lane, CancellationToken cancellation)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Platform.CancelAfter(limit, NodeConnection.HandshakeTimeout(options));
        NodeConnection connection = await OpenAsync(nodeId, address, limit.Token).ConfigureAwait(false);
        try
        {
            (string clusterId, int self) = host.Identity;
            NodeCodec.Write(connection.Queue, new Greeting(clusterId, self, nodeId, lane));
            NodeAnswer answer =
                await connection.ReadReplyAsync(PeerFrame.GreetingReply, limit.Token).ConfigureAwait(false);
            if (answer.Reply != NodeReply.Done)
            {
                throw answer.Reply == NodeReply.Removed
                    ? new NodeRemovedException(answer.Text) : new IOException(answer.Text);
            }

            // In the reply to a greeting, Number is the peer's protocol version, and Text its application version.
            ProtocolRange protocol = host.Protocol;
            if (protocol.GetRefusalReason(answer.Number) is { } refusal)
            {
                OutdatedPeers[nodeId] = (answer.Number, Platform.TickCount);
                throw new IOException(refusal);
            }

            OutdatedPeers.TryRemove(nodeId, out _);
            int negotiated = Math.Min(protocol.Announced, answer.Number);

            // The connection for large frames is one-way, and needs no further handshake.
            if (lane == PeerLane.Long)
            {
                connection.Transport.HasFrameChecksums = true;
                return new PeerConnection(connection.Transport, negotiated);
            }

            Offers[nodeId] = int.TryParse(answer.Text, CultureInfo.InvariantCulture, out int offer) ? offer : 0;

            NodeCodec.WriteProtocol(connection.Queue, PeerFrame.ProtocolSpoken, protocol.Announced);
            await connection.FlushAsync(limit.Token).ConfigureAwait(false);
            connection.Transport.HasFrameChecksums = true;
            NodeCodec.WriteAddress(connection.Queue, options.Address);
            await connection.FlushAsync(limit.Token).ConfigureAwait(false);
            return new PeerConnection(connection.Transport, negotiated, host);
        }
        catch
        {
            connection.Dispose();
            throw;
        }
    }

    /// <summary>Sends a membership request to the node at an address, and returns its reply.</summary>
    /// <param name="address">Where to connect.</param>
    /// <param name="request">The request.</param>
    /// <param name="onSending">
    /// Called just before the request is written. From then on, a failure leaves the outcome unknown.
    /// </param>
    /// <param name="cancellation">Abandons the request.</param>
    /// <exception cref="IOException">There is no reply, or the peer is not a node.</exception>
    public Task<NodeAnswer> SendRequestAsync(
        string address, MembershipFrame request, Action onSending, CancellationToken cancellation) =>
        SendRequestAsync(options, transport, address, request, onSending, cancellation);

    /// <summary>The same without a running node.</summary>
    public static async Task<NodeAnswer> SendRequestAsync(
        RaftNodeOptions options, INodeTransport transport, string address, MembershipFrame request, Action onSending,
        CancellationToken cancellation)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Platform.CancelAfter(limit, NodeConnection.HandshakeTimeout(options));
        try
        {
            using NodeConnection connection =
                new(await transport.ConnectAsync(address, limit.Token).ConfigureAwait(false));
            onSending();
            NodeCodec.Write(connection.Queue, request);
            return await connection.ReadReplyAsync(PeerFrame.Answer, limit.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (!cancellation.IsCancellationRequested && LinkFailures.IsExpected(exception))
        {
            throw new IOException(LinkFailures.ReasonOf(exception), exception);
        }
    }

    private async Task<NodeConnection> OpenAsync(int nodeId, string address, CancellationToken limit)
    {
        try
        {
            return new NodeConnection(await transport.ConnectAsync(address, limit).ConfigureAwait(false));
        }
        catch
        {
            OutdatedPeers.TryRemove(nodeId, out _); // it may be restarting with another release
            throw;
        }
    }
}
