using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Takes connections of other nodes: answers what they ask, or receives from them. A node that is not known as a member
/// may connect, too: a leader that has just added this one, above all.
/// </summary>
internal sealed class NodeReception(INodeTransport transport, INodeHost host, ILogger logger) : IDisposable
{
    // Strangers choose the certificates that they show, and so the number of different warnings.
    private const int MaxRememberedWarnings = 100;

    private readonly Lock _lock = new();
    private readonly HashSet<string> _warned = [];
    private readonly List<(int NodeId, NodeConnection Connection)> _guests = [];
    private readonly CancellationTokenSource _stop = new();
    private IDisposable? _listener;

    /// <summary>Begins to listen.</summary>
    /// <exception cref="SocketException">The address is not to be had.</exception>
    public void Start() => _listener = transport.Listen(WelcomeAsync, logger);

    /// <summary>Ends the connections of nodes that were removed for good: when they come back they are told.</summary>
    public void Drop(ClusterConfiguration committed)
    {
        lock (_lock)
        {
            foreach ((int nodeId, NodeConnection connection) in _guests)
            {
                if (committed.HasRemoved(nodeId))
                    _ = Task.Run(connection.Dispose); // ending a connection takes locks
            }
        }
    }

    public void Dispose()
    {
        _stop.Cancel();
        _listener?.Dispose();
    }

    private async Task WelcomeAsync(string remote, Func<CancellationToken, Task<NodeConnection>> open)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        limit.CancelAfter(transport.Patience);
        try
        {
            using NodeConnection connection = await open(limit.Token).ConfigureAwait(false);
            byte[] greeting = await connection.ReceiveGreetingAsync(limit.Token).ConfigureAwait(false);
            if (Answer(connection, greeting) is { } guest)
            {
                ReadOnlyMemory<byte> received = connection.Rest;
                if (guest.Lane == PeerLane.Main && host.Protocol is { Required: > 0 } protocol)
                {
                    // Nothing is sent to the peer, or taken from it, before its version is known.
                    byte[] first = await connection.ReceiveGreetingAsync(limit.Token).ConfigureAwait(false);
                    if (protocol.RefusalOf(NodeCodec.ProtocolOf(first)) is { } refusal)
                    {
                        WarnOnce($"node {guest.From}", refusal);
                        return;
                    }

                    received = (byte[])[.. first, .. connection.Rest.Span];
                }

                await HoldAsync(connection, guest, received).ConfigureAwait(false);
            }
            else
            {
                // Wait until the other side closes: then the answer has arrived.
                await connection.ReceiveGreetingAsync(limit.Token).ConfigureAwait(false);
            }
        }
        catch (CertificateRefusedException exception)
        {
            WarnOnce(HostPort.Parse(remote).Host, exception.Objection);
        }
        catch (Exception exception) when (LinkFailures.IsOne(exception))
        {
            logger.LogDebug("A connection from {Remote} failed: {Reason}", remote, LinkFailures.ReasonOf(exception));
        }
    }

    /// <summary>A refused peer dials again and again, so each reason is logged once.</summary>
    private void WarnOnce(string peer, string reason)
    {
        lock (_lock)
        {
            if (_warned.Count == MaxRememberedWarnings)
                _warned.Clear();

            if (!_warned.Add($"{peer} {reason}"))
                return;
        }

        logger.LogWarning("Refused a connection from {Peer}: {Reason}", peer, reason);
    }

    /// <summary>Answers the first frame; gives the greeting of a node that may stay.</summary>
    private Greeting? Answer(NodeConnection connection, byte[] frame)
    {
        ByteReader reader = PeerCodec.Open(frame);
        PeerFrame kind = PeerCodec.Kind(frame);
        Greeting? guest = null;
        if (kind is PeerFrame.Greeting or PeerFrame.GreetingForLong)
        {
            Greeting greeting = NodeCodec.ReadGreeting(
                ref reader, kind == PeerFrame.Greeting ? PeerLane.Main : PeerLane.Long);
            NodeAnswer answer = host.Judge(greeting);
            NodeCodec.Write(connection.Queue, PeerFrame.Welcome, answer);
            guest = answer.Reply == NodeReply.Done ? greeting : null;
        }
        else if (kind is PeerFrame.Question or PeerFrame.NamedJoin)
        {
            NodeCodec.Write(connection.Queue, PeerFrame.Answer, host.Decide(
                kind == PeerFrame.Question ? NodeCodec.ReadQuestion(ref reader) : NodeCodec.ReadNamedJoin(ref reader)));
        }
        else
        {
            throw new FormatException("It did not say who it is.");
        }

        connection.Queue.Flush();
        return guest;
    }

    /// <summary>Takes what comes until the connection ends.</summary>
    private async Task HoldAsync(NodeConnection connection, Greeting guest, ReadOnlyMemory<byte> received)
    {
        using CancellationTokenRegistration closing = _stop.Token.Register(connection.Dispose);
        bool isMain = guest.Lane == PeerLane.Main;
        lock (_lock)
            _guests.Add((guest.From, connection));

        if (isMain)
            host.Connected(guest.From, connection.Queue);

        try
        {
            await new PeerSession(connection.Transport, guest.From, host, logger)
                .RunAsync(Task.FromResult(received)).ConfigureAwait(false);
        }
        finally
        {
            lock (_lock)
                _guests.Remove((guest.From, connection));

            if (isMain)
                host.Disconnected(guest.From, connection.Queue);
        }
    }
}
