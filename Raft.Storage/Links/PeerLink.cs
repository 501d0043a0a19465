using Microsoft.Extensions.Logging;

namespace Raft.Storage;

/// <summary>
/// The way out to one other node: dials until it holds a connection, and dials again when that ends. Messages are
/// dropped while there is none: Raft repeats what matters. It knows several places where the node may be; the handshake
/// says who is there.
/// </summary>
internal sealed class PeerLink : IPeerLink, IDisposable
{
    // More than the largest window of appends: beyond it the peer does not read, and Raft's own limits have failed.
    private const int MaxWaiting = 256 * 1024 * 1024;

    // Twice what a message of ordinary entries holds, by default.
    private const int LongAppend = 4 * 1024 * 1024;

    // How long, in milliseconds, a node may take to start again and to be connected: meanwhile it is looked for at its
    // old address only.
    private const int Patience = 1000;

    private readonly IPeerHost _host;
    private readonly PeerMesh _mesh;
    private readonly RaftTracing _tracing;
    private readonly ILogger _logger;
    private readonly Redialing _dialing;
    private readonly CancellationTokenSource _stop = new();
    private volatile CancellationTokenSource _attempt = new();
    private volatile IReadOnlyList<string> _addresses = [];
    private volatile SendQueue? _queue;
    private volatile SendQueue? _back;
    private volatile Transport? _held;
    private volatile bool _hasNews;
    private long _connectedSince;
    private long _missedSince;
    private long _attempts;

    public PeerLink(int nodeId, IPeerHost host, PeerMesh mesh, RaftTracing tracing, ILogger logger)
    {
        NodeId = nodeId;
        _host = host;
        _mesh = mesh;
        _tracing = tracing;
        _logger = logger;
        _dialing = new Redialing(nodeId, logger);
        Appends = new LongAppends(OpenLane, LongAppend);
    }

    public int NodeId { get; }

    /// <summary>Where it is, or is looked for at the moment.</summary>
    public string Address => _dialing.Address;

    /// <summary>What both sides spoke on the last connection; 0 before the first.</summary>
    public int Version { get; private set; }

    public bool IsConnected => Way is not null;

    /// <summary>Whether this side holds a connection that it has made itself: the node is at <see cref="Address"/>.</summary>
    public bool IsReached => _queue is not null;

    /// <summary>
    /// The connection that the node made itself, where frames go both ways on one: it serves while this side has none.
    /// </summary>
    public SendQueue? Back
    {
        get => _back;
        set => _back = value;
    }

    /// <summary>Whether the node has been away for longer than it takes to start again. Any thread.</summary>
    public bool IsMissed =>
        !IsConnected && Volatile.Read(ref _missedSince) is > 0 and long since
            && Platform.TickCount - since > Patience;

    public long ConnectionsMade { get; private set; }

    public long ConnectionsFailed { get; private set; }

    /// <summary>Seconds since the link was last made or lost; -1 before the first attempt ended.</summary>
    public long SecondsInState => _connectedSince == 0 ? -1 : (Platform.TickCount - _connectedSince) / 1000;

    /// <summary>Bytes that wait to be sent.</summary>
    public long Waiting => Way?.Waiting ?? 0;

    public IFrameQueue? Queue => Way is { Waiting: < MaxWaiting } queue ? queue : null;

    public LongAppends Appends { get; }

    public int LongProposal => 1024 * 1024;

    private SendQueue? Way => _queue ?? _back;

    public IFrameLane? OpenLane() => _host.HasLanes(Version) ? new AppendLane(ConnectLaneAsync) : null;

    public void Flush()
    {
        _queue?.Flush();
        _back?.Flush();
    }

    /// <summary>
    /// Where the node may be, the likeliest place first; nowhere: it is only heard. A connection that there is stays.
    /// </summary>
    public void LookAt(IReadOnlyList<string> addresses)
    {
        if (addresses.Count == 0 || _addresses.SequenceEqual(addresses))
            return;

        bool isFirst = _addresses.Count == 0;
        _addresses = addresses;
        _attempts = 0;
        _attempt.Cancel(); // it may wait for an answer from where nobody is any more
        if (isFirst)
        {
            _dialing.Address = addresses[0];
            _ = _dialing.RunAsync(TryAsync, () => _host.ReconnectInterval, _host.Retire, _stop.Token);
        }
    }

    /// <summary>Connects anew, because a node says only then where it is. Raft repeats what is lost.</summary>
    public void IntroduceAnew()
    {
        _hasNews = true;
        _held?.Close();
    }

    public void Dispose()
    {
        _stop.Cancel();
        _attempt.Cancel();
        Appends.Dispose();
    }

    /// <summary>An attempt, and the connection that comes of it, to its end.</summary>
    private async Task TryAsync()
    {
        Transport? transport = null;
        CancellationTokenSource attempt = new();
        _attempt = attempt;
        try
        {
            _stop.Token.ThrowIfCancellationRequested(); // perhaps before there was this attempt to cancel
            _dialing.Address = NextAddress();
            _hasNews = false;
            _tracing.Write(RaftTrace.Connection, $"connecting to node {NodeId} at {Address}");
            PeerConnection connection = await _host.ConnectAsync(
                NodeId, Address, PeerLane.Main, attempt.Token).ConfigureAwait(false);
            transport = connection.Transport;
            Version = connection.Version;
            await HoldAsync(transport, connection.Inlet).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is not RemovedException
            && (_hasNews || (attempt.IsCancellationRequested && transport is null)))
        {
            // This side gave it up, to dial anew.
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
            _held = null;
            _queue?.Close();
            _queue = null;
            _connectedSince = Platform.TickCount;
            transport?.Close();
        }
    }

    private async Task<Transport> ConnectLaneAsync(CancellationToken cancellation) => (await _host.ConnectAsync(
        NodeId, Address, PeerLane.Long, cancellation).ConfigureAwait(false)).Transport;

    private async Task HoldAsync(Transport transport, PeerInlet? inlet)
    {
        using CancellationTokenRegistration closing = _stop.Token.Register(transport.Close);
        ConnectionsMade++;
        _tracing.Write(
            RaftTrace.Connection, $"connected to node {NodeId} at {Address}, for the {ConnectionsMade}. time");
        _connectedSince = Platform.TickCount;
        Volatile.Write(ref _missedSince, 0);
        _attempts = 0;
        _dialing.Succeeded();
        _logger.LogInformation("Connected to node {NodeId} at {Address}", NodeId, Address);
        _held = transport;
        if (_hasNews) // since the handshake
            return;

        _queue = new SendQueue(transport, _ => transport.Close());

        if (inlet is not null)
        {
            await new PeerSession(transport, NodeId, inlet.Receiver, _logger).RunAsync(Task.FromResult(inlet.First))
                .ConfigureAwait(false);
            throw new IOException("the connection has ended");
        }

        // The other side never sends on this connection: the next thing to receive is its end.
        byte[] nothing = new byte[1];
        if (await transport.ReceiveAsync(nothing).ConfigureAwait(false) == 0)
            throw new IOException("closed by the other side");

        throw new IOException("sent something that no node sends");
    }

    /// <summary>The likely places in turn, and when it is missed for some time the others as well.</summary>
    private string NextAddress()
    {
        if (_missedSince == 0)
            Volatile.Write(ref _missedSince, Platform.TickCount);

        IReadOnlyList<string> places = _addresses;
        if (IsMissed)
            places = [.. places, .. _mesh.Elsewhere(this).Except(places)];

        return places[(int)(_attempts++ % places.Count)];
    }
}
