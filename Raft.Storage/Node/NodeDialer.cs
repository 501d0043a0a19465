using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Connects to the nodes of other programs: as a member of their cluster, or with a single question.
/// </summary>
/// <param name="options">Of this node.</param>
/// <param name="transport">Opens connections.</param>
/// <param name="host">This node.</param>
internal sealed class NodeDialer(RaftNodeOptions options, INodeTransport transport, INodeHost host) : IPeerHost
{
    public TimeSpan ReconnectInterval { get; } = TimeSpan.FromMilliseconds(100);

    public IReadOnlyList<string> NamedAddresses => options.Members;

    public string OwnAddress => options.Address;

    public bool HasLanes(int version) => version >= NodeCodec.HeadersVersion;

    public void Retire() => host.Removed();

    public async Task<PeerConnection> ConnectAsync(
        int nodeId, string address, PeerLane lane, CancellationToken cancellation)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(transport.Patience);
        NodeConnection connection = await transport.ConnectAsync(address, limit.Token).ConfigureAwait(false);
        try
        {
            (string clusterId, int self) = host.Identity;
            NodeCodec.Write(connection.Queue, new Greeting(clusterId, self, nodeId, lane));
            NodeAnswer answer = await connection.AnswerAsync(PeerFrame.Welcome, limit.Token).ConfigureAwait(false);
            if (answer.Reply != NodeReply.Done)
            {
                throw answer.Reply == NodeReply.Removed
                    ? new RemovedException(answer.Text) : new IOException(answer.Text);
            }

            ProtocolRange protocol = host.Protocol;
            if (protocol.RefusalOf(answer.Number) is { } refusal)
                throw new IOException(refusal);

            if (lane == PeerLane.Long)
                return new PeerConnection(connection.Transport, answer.Number);

            int common = Math.Min(protocol.Spoken, answer.Number);
            if (common >= NodeCodec.EscapesVersion)
                NodeCodec.WriteProtocol(connection.Queue, PeerFrame.ProtocolSpoken, protocol.Spoken);

            if (common >= NodeCodec.HeadersVersion)
            {
                NodeCodec.WritePlace(connection.Queue, options.Address);
                await connection.SendAsync().ConfigureAwait(false);
            }

            return new PeerConnection(connection.Transport, answer.Number, new PeerInlet(host, connection.Rest));
        }
        catch
        {
            connection.Dispose();
            throw;
        }
    }

    /// <summary>Asks whoever is at an address.</summary>
    /// <param name="address">Where to connect.</param>
    /// <param name="question">The request.</param>
    /// <param name="sending">Called once the request may reach the other side.</param>
    /// <param name="cancellation">Abandons the request.</param>
    /// <exception cref="IOException">Nobody answers, or no node.</exception>
    public async Task<NodeAnswer> AskAsync(
        string address, MembershipQuestion question, Action sending, CancellationToken cancellation)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(transport.Patience);
        try
        {
            using NodeConnection connection = await transport.ConnectAsync(address, limit.Token).ConfigureAwait(false);
            sending();
            NodeCodec.Write(connection.Queue, question);
            return await connection.AnswerAsync(PeerFrame.Answer, limit.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (!cancellation.IsCancellationRequested && LinkFailures.IsOne(exception))
        {
            throw new IOException(LinkFailures.ReasonOf(exception), exception);
        }
    }
}
