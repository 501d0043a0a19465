using Microsoft.Extensions.Logging;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// The outbound link to one other node. It reconnects until it is disposed, and drops messages while it is
/// disconnected, because Raft retries. It tries several candidate addresses, and learns from the handshake which node
/// is at each of them.
/// </summary>
/// <remarks>
/// Frames are sent on the outbound connection, which this link dials, or else on the inbound one, which the peer has
/// dialed. Large frames use a lane, so that they do not delay the heartbeats.
/// </remarks>
internal sealed class PeerLink : IPeerLink, IDisposable
{
    // Frames are dropped while this many bytes are queued. The limit exceeds Raft's largest send window, so it is
    // reached only if the peer does not read and Raft's flow control fails.
    private const int MaxQueuedBytes = 256 * 1024 * 1024;

    // An entry of at least this size uses a lane. Raft's send window cannot split it.
    private const int LongAppendBytes = 256 * 1024;

    // The time that a peer may need to restart. During this time only the addresses from SetAddresses are tried.
    private const int RestartMilliseconds = 1000;

    private readonly IPeerHost _host;
    private readonly PeerMesh _mesh;
    private readonly RaftTracing _tracing;
    private readonly ILogger _logger;
    private readonly ReconnectLoop _reconnect;
    private readonly LongAppends _appends;
    private readonly CancellationTokenSource _stop = new();
    private volatile CancellationTokenSource _currentAttempt = new();
    private volatile IReadOnlyList<string> _addresses = [];
    private volatile SendQueue? _outbound;
    private volatile SendQueue? _inbound;
    private volatile Transport? _transport;
    private volatile bool _isReconnectRequested;
    private long _stateChangedAt;
    // The tick count at the first attempt to connect in the current outage; 0 while connected.
    private long _outageStartedAt;
    private long _addressesTried;

    internal PeerLink(int nodeId, IPeerHost host, PeerMesh mesh, RaftTracing tracing, ILogger logger)
    {
        NodeId = nodeId;
        _host = host;
        _mesh = mesh;
        _tracing = tracing;
        _logger = logger;
        _reconnect = new ReconnectLoop(nodeId, logger);
        _appends = new LongAppends(((IPeerLink)this).OpenLane, Platform.Simulation?.LongAppendBytes ?? LongAppendBytes);
    }

    /// <summary>The peer's node id.</summary>
    public int NodeId { get; }

    /// <summary>The address of the current connection or attempt.</summary>
    public string Address => _reconnect.Address;

    /// <summary>The protocol version of the latest outbound connection; 0 before the first.</summary>
    public int Version { get; private set; }

    /// <summary>Whether frames can be sent to the peer.</summary>
    public bool IsConnected => ActiveQueue is not null;

    /// <summary>Whether the peer has been disconnected for longer than a restart takes.</summary>
    public bool IsDown
    {
        get
        {
            if (IsConnected)
                return false;

            long since = Volatile.Read(ref _outageStartedAt);
            return since > 0 && Platform.TickCount - since > RestartMilliseconds;
        }
    }

    /// <summary>The number of successful handshakes.</summary>
    public long ConnectionsMade { get; private set; }

    /// <summary>The number of failed attempts and lost connections.</summary>
    public long ConnectionsFailed { get; private set; }

    /// <summary>
    /// The seconds since the link last connected, disconnected or failed to connect; -1 if it has done none of these.
    /// </summary>
    public long SecondsInState => _stateChangedAt == 0 ? -1 : (Platform.TickCount - _stateChangedAt) / 1000;

    /// <summary>The bytes that wait to be sent.</summary>
    public long QueuedBytes => ActiveQueue?.QueuedBytes ?? 0;

    /// <summary>
    /// Whether an outbound connection is open, which proves that the peer is at <see cref="Address"/>.
    /// </summary>
    internal bool HasOutbound => _outbound is not null;

    /// <summary>What <see cref="Address"/> has resolved to; null without an outbound connection.</summary>
    internal System.Net.EndPoint? Remote => _transport?.Remote;

    /// <inheritdoc cref="ReconnectLoop.LastFailure"/>
    internal string LastFailure => _reconnect.LastFailure;

    /// <summary>
    /// The send queue of the inbound connection; null if there is none, or if its protocol lets only the peer send.
    /// </summary>
    internal SendQueue? Inbound
    {
        set => _inbound = value;
    }

    IFrameQueue? IPeerLink.Queue => ActiveQueue is { QueuedBytes: < MaxQueuedBytes } queue ? queue : null;

    LongAppends IPeerLink.Appends => _appends;

    int IPeerLink.LargeProposalBytes { get; } = Platform.Simulation?.LargeProposalBytes ?? (1024 * 1024);

    private SendQueue? ActiveQueue => _outbound ?? _inbound;

    IFrameLane IPeerLink.OpenLane() => new FrameLane(ConnectLaneAsync);

    void IDisposable.Dispose()
    {
        _stop.Cancel();
        _currentAttempt.Cancel();
        _appends.Dispose();
    }

    internal void Flush()
    {
        _outbound?.Flush();
        _inbound?.Flush();
    }

    /// <summary>
    /// Sets the candidate addresses, the most likely first. An open connection is kept. The link does not dial until it
    /// has an address.
    /// </summary>
    internal void SetAddresses(IReadOnlyList<string> addresses)
    {
        if (addresses.Count == 0 || _addresses.SequenceEqual(addresses))
            return;

        bool isFirst = _addresses.Count == 0;
        _addresses = addresses;
        _addressesTried = 0;
        _currentAttempt.Cancel(); // it may be waiting for an outdated address to answer
        if (isFirst)
        {
            _reconnect.Address = addresses[0];
            _ = _reconnect.RunAsync(RunConnectionAsync, () => _host.ReconnectInterval, _host.OnRemoved, _stop.Token);
        }
    }

    /// <summary>
    /// Reconnects after this node's address has changed, because only the handshake announces the address.
    /// </summary>
    internal void Reconnect()
    {
        _isReconnectRequested = true;
        _transport?.Close();
    }

    /// <summary>Makes one attempt to connect, and completes when the resulting connection has ended.</summary>
    private async Task RunConnectionAsync()
    {
        Transport? transport = null;
        CancellationTokenSource attempt = new();
        _currentAttempt = attempt;
        try
        {
            _stop.Token.ThrowIfCancellationRequested(); // Dispose may have cancelled the previous attempt instead
            if (_outageStartedAt == 0)
                Volatile.Write(ref _outageStartedAt, Platform.TickCount);

            _reconnect.Address = NextAddress();
            _reconnect.IsSearching = !_addresses.Contains(Address);
            _isReconnectRequested = false;
            _tracing.Write(RaftTrace.Connection, $"connecting to node {NodeId} at {Address}");
            PeerConnection connection = await _host.ConnectAsync(
                NodeId, Address, PeerLane.Main, attempt.Token).ConfigureAwait(false);
            transport = connection.Transport;
            Version = connection.Version;
            await UseConnectionAsync(transport, connection.Receiver).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is not NodeRemovedException && IsEndedOnPurpose(attempt, transport))
        {
            // This does not count as a failure.
        }
        catch (Exception exception)
        {
            ConnectionsFailed++;
            _tracing.Write(
                RaftTrace.Connection, $"no connection to node {NodeId} at {Address}: {exception.Message}");
            throw;
        }
        finally
        {
            _transport = null;
            _outbound?.Close();
            _outbound = null;
            _stateChangedAt = Platform.TickCount;
            transport?.Close();
            transport?.Reader.Complete();
        }
    }

    // Cancelling an attempt has no effect once it has connected.
    private bool IsEndedOnPurpose(CancellationTokenSource attempt, Transport? connected) =>
        _isReconnectRequested || (attempt.IsCancellationRequested && connected is null);

    private async Task<Transport> ConnectLaneAsync(CancellationToken cancellation) => (await _host.ConnectAsync(
        NodeId, Address, PeerLane.Long, cancellation).ConfigureAwait(false)).Transport;

    /// <summary>
    /// Serves a connection until it ends, which is reported by an exception. Returns normally only if a reconnect was
    /// requested during the handshake. The receiver is null for a one-way connection.
    /// </summary>
    private async Task UseConnectionAsync(Transport transport, IPeerReceiver? receiver)
    {
        using CancellationTokenRegistration closing = _stop.Token.Register(transport.Close);
        ConnectionsMade++;
        _tracing.Write(RaftTrace.Connection, $"connected to node {NodeId} at {Address} (connection {ConnectionsMade})");
        _stateChangedAt = Platform.TickCount;
        Volatile.Write(ref _outageStartedAt, 0);
        _addressesTried = 0;
        _reconnect.OnConnected();
        _logger.LogInformation("Connected to node {NodeId} at {Address}", NodeId, Address);
        _transport = transport;
        if (_isReconnectRequested) // the handshake may have announced the old address
            return;

        _outbound = new SendQueue(transport.Frames, _ => transport.Close());
        if (receiver is not null)
        {
            await PeerReader.RunAsync(transport, NodeId, receiver, _logger).ConfigureAwait(false);
            throw new IOException("the connection has ended");
        }

        // The peer never sends on a one-way connection, so this read only detects its end.
        bool hasSent = await transport.Reader.ReadAsync().ConfigureAwait(false);
        throw new IOException(hasSent ? "unexpected data on a one-way connection" : "closed by the other side");
    }

    /// <summary>
    /// Cycles through the addresses from <see cref="SetAddresses"/>. Once the peer counts as down, also tries the other
    /// addresses that this node knows, because the peer may have moved.
    /// </summary>
    private string NextAddress()
    {
        IReadOnlyList<string> candidates = _addresses;
        if (IsDown)
            candidates = [.. candidates, .. _mesh.FallbackAddresses(this).Except(candidates)];

        return candidates[(int)(_addressesTried++ % candidates.Count)];
    }
}
