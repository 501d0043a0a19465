using System.IO.Pipelines;
using System.Net;
using System.Threading.Tasks.Sources;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// One end of a TCP connection: bytes arrive in order or not at all, a full window blocks the sender, and what was sent
/// may arrive long after its sender has died.
/// </summary>
internal sealed class SimulatedSocket : Transport, IValueTaskSource<int>
{
    private readonly SimulatedWorld _world;
    private readonly IPEndPoint _local;
    private readonly Action _arrive;
    private readonly Action _wake;
    private readonly SentFrames _frames = new();

    // Sent from this end and not arrived yet. An empty segment is the end of the stream.
    private readonly Queue<(byte[] Bytes, TimeSpan At)> _inFlight = [];
    private readonly Queue<byte[]> _received = [];
    private readonly List<(long Total, TimeSpan At)> _reads = [];
    private ManualResetValueTaskSourceCore<int> _receive;
    private Memory<byte>? _receiveBuffer;
    private TaskCompletionSource? _windowOpened;
    private TimeSpan _silenceLimit = Timeout.InfiniteTimeSpan;
    private TimeSpan _lastArrival;
    private TimeSpan _busyUntil; // when a link of limited bandwidth has taken all that was sent
    private TimeSpan _retransmitsUntil;
    private int _offset;
    private long _unread;
    private bool _hasReceivedEnd;
    private bool _isBroken;
    private bool _wasRefused;

    private SimulatedSocket(SimulatedWorld world, SimulatedProcess? process, int port)
    {
        (_world, Process) = (world, process);
        _local = new IPEndPoint(IPAddress.Parse(process?.Machine.Host ?? "10.0.0.100"), port);
        (_arrive, _wake) = (Arrive, Wake);
    }

    /// <summary>Whether bytes still wait for a narrow or lossy link, which a heal does not speed up.</summary>
    public bool HasBacklog => _busyUntil > _world.Now || _retransmitsUntil > _world.Now;

    /// <summary>Null at a client's end.</summary>
    public SimulatedProcess? Process { get; }

    public SimulatedSocket Peer { get; private set; } = null!;

    /// <summary>The node at this end; 0 for a client.</summary>
    public int NodeId => Process?.Machine.Id ?? 0;

    /// <summary>Whether what this end sends stays in the network.</summary>
    public bool IsHeld { get; set; }

    /// <summary>The offset in this end's stream of a byte in which the network flips a bit; -1 for none.</summary>
    public long DamagedOffset { get; set; } = -1;

    /// <summary>What this end reports about TLS. The bytes stay plain.</summary>
    public (bool IsEncrypted, bool HasPeerCertificate) Tls { get; set; }

    public override bool IsEncrypted => Tls.IsEncrypted;

    public override bool HasPeerCertificate => Tls.HasPeerCertificate;

    /// <summary>Whether this end was closed or reset.</summary>
    public bool IsClosed => _isBroken;

    /// <summary>When the owner of this end read the end of the stream, or an error.</summary>
    public TimeSpan? EndReadAt { get; private set; }

    public TimeSpan? EndSentAt { get; private set; }

    /// <summary>Bytes sent from this end.</summary>
    public long BytesSent { get; private set; }

    /// <summary>When a node had read its client's stream up to an offset; null if it never has.</summary>
    public TimeSpan? ReadAt(long offset) =>
        _reads.FindIndex(read => read.Total >= offset) is >= 0 and int index ? _reads[index].At : null;

    // These pipes continue inline, wherever the simulator completes a receive or a send.
    public override PipeReader Input => field ??= CreateInput(Stream);

    public override PipeWriter Output => field ??= CreateOutput(Stream);

    private DelegateStream Stream => new((buffer, _) => ReceiveAsync(buffer), (bytes, _) => SendSegmentAsync(bytes));

    public override EndPoint Remote => Peer._local;

    public override EndPoint Local => _local;

    public override long Handle => Peer._local.Port;

    /// <summary>Returns the end that dialed.</summary>
    public static SimulatedSocket Connect(
        SimulatedWorld world, SimulatedProcess? from, int port, SimulatedProcess to)
    {
        SimulatedSocket near = new(world, from, port);
        near.Peer = new SimulatedSocket(world, to, SimulatedMachine.Port) { Peer = near };
        return near;
    }

    /// <summary>Receives as recv(2) does. A node reads through <see cref="Input"/> instead.</summary>
    public ValueTask<int> ReceiveAsync(Memory<byte> buffer)
    {
        if (_received.Count > 0 || _hasReceivedEnd || _isBroken)
            return Read(buffer.Span) is >= 0 and int count ? new(count) : ValueTask.FromException<int>(Broken());

        _receive.Reset();
        _receiveBuffer = buffer;
        return new ValueTask<int>(this, _receive.Version);
    }

    private ValueTask SendSegmentAsync(ReadOnlyMemory<byte> bytes)
    {
        Process?.Sending?.Invoke(bytes);
        if (_isBroken || EndSentAt is not null || Process is { IsAlive: false })
            return ValueTask.FromException(Broken());

        if (bytes.IsEmpty)
            return ValueTask.CompletedTask;

        if (Process is { IsServer: true } && Peer.Process is { IsServer: true })
            CheckPromises(bytes);

        if (DamagedOffset - BytesSent is >= 0 and long at && at < bytes.Length)
        {
            byte[] damaged = bytes.ToArray();
            damaged[at] ^= (byte)(1 << (int)(at % 8));
            bytes = damaged;
        }

        _unread += bytes.Length;
        BytesSent += bytes.Length;
        int rate = _world.Network.RateOf(this);
        if (rate == 0)
            Transmit(bytes.ToArray());
        else
            TransmitSlowly(bytes, rate);

        if (_unread <= _world.Settings.WindowBytes || Process is null)
            return ValueTask.CompletedTask;

        _windowOpened = new TaskCompletionSource();
        return new ValueTask(_windowOpened.Task);
    }

    private void CheckPromises(ReadOnlyMemory<byte> bytes)
    {
        foreach (ReadOnlyMemory<byte> frame in _frames.Split(bytes, Peer._frames))
        {
            if (PromiseChecker.FindBroken(frame, Process!, Peer.Process!) is { } promise)
                _world.Scheduler.Fail(new SimulationException("promise", $"n{NodeId} sends {promise} before its sync"));
        }
    }

    public override void SetUserTimeout(TimeSpan limit) => _silenceLimit = limit;

    /// <summary>Sends the end of the stream, and goes on receiving.</summary>
    public override void ShutdownSend()
    {
        if (Process is not { IsAlive: false })
            SendEnd();
    }

    private void SendEnd()
    {
        if (EndSentAt is null && !_isBroken)
            Transmit([]);

        EndSentAt ??= _world.Now;
    }

    public override void Shutdown()
    {
        if (Process is { IsAlive: false })
            return;

        ShutdownSend();
        _hasReceivedEnd = true;
        WakeLater();
    }

    public override void Close()
    {
        if (Process is not { IsAlive: false })
            CloseByKernel();
    }

    /// <summary>The socket is closed, also if its process has died. What was sent still arrives.</summary>
    public void CloseByKernel()
    {
        SendEnd();
        Break();
        if (Peer._windowOpened is not null)
            _world.Scheduler.After(Latency(), null, Peer.Break);
    }

    /// <summary>The connection is reset. What is in flight is lost, and the other end notices after a delay.</summary>
    public void Reset(TimeSpan peerNoticesAfter)
    {
        _inFlight.Clear();
        Break();
        _world.Scheduler.After(peerNoticesAfter, null, Peer.Break);
    }

    /// <summary>Delivers the segments that are due, unless the network holds them.</summary>
    public void Arrive()
    {
        if (IsHeld || _world.Network.IsCut(NodeId, Peer.NodeId))
            return;

        bool hasArrived = false;
        while (_inFlight.TryPeek(out (byte[] Bytes, TimeSpan At) segment) && segment.At <= _world.Now)
        {
            _inFlight.Dequeue();
            hasArrived = true;
            if (segment.Bytes.Length == 0)
                Peer._hasReceivedEnd |= !_wasRefused;
            else if (Peer._isBroken)
                OnRefused();
            else
                Peer._received.Enqueue(segment.Bytes);
        }

        if (hasArrived)
            Peer.WakeLater();
    }

    /// <summary>
    /// Ends the connection if the other machine has acknowledged nothing for too long (TCP_USER_TIMEOUT).
    /// </summary>
    public void CheckSilence()
    {
        if (_silenceLimit > TimeSpan.Zero && !_isBroken && !IsHeld
            && _inFlight.TryPeek(out (byte[], TimeSpan At) oldest) && _world.Now - oldest.At > _silenceLimit)
        {
            Reset(_silenceLimit);
        }
    }

    int IValueTaskSource<int>.GetResult(short token) => _receive.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<int>.GetStatus(short token) => _receive.GetStatus(token);

    void IValueTaskSource<int>.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _receive.OnCompleted(continuation, state, token, flags);

    private static IOException Broken() => new("Connection reset");

    private TimeSpan Latency() => _world.Network.Latency(NodeId, Peer.NodeId);

    /// <summary>The receiver sees progress every 20 ms.</summary>
    private void TransmitSlowly(ReadOnlyMemory<byte> bytes, int rate)
    {
        for (int at = 0, size = Math.Max(1, rate / 50); at < bytes.Length; at += size)
        {
            byte[] segment = bytes.Slice(at, Math.Min(size, bytes.Length - at)).ToArray();
            _busyUntil = (_busyUntil > _world.Now ? _busyUntil : _world.Now)
                + TimeSpan.FromSeconds((double)segment.Length / rate);
            Transmit(segment, queued: _busyUntil - _world.Now);
        }
    }

    private void Transmit(byte[] segment, TimeSpan queued = default)
    {
        TimeSpan lost = _world.Network.RetransmissionDelay(NodeId, Peer.NodeId);
        _lastArrival = new TimeSpan(Math.Max(_lastArrival.Ticks, (_world.Now + queued + lost + Latency()).Ticks));
        _retransmitsUntil = lost > TimeSpan.Zero ? _lastArrival : _retransmitsUntil;
        _inFlight.Enqueue((segment, _lastArrival));
        _world.Scheduler.After(_lastArrival - _world.Now, null, _arrive);
    }

    /// <summary>The other end has discarded a segment, so its reader must get an error instead of the end.</summary>
    private void OnRefused()
    {
        _wasRefused = true;
        _world.Scheduler.After(Latency(), null, Break);
    }

    private void Break()
    {
        _isBroken = true;
        WakeLater();
    }

    private void WakeLater()
    {
        if (_receiveBuffer is not null || _windowOpened is not null)
            _world.Scheduler.After(TimeSpan.Zero, Process, _wake, SimulatedProcess.SocketThread);
    }

    /// <summary>Completes the pending calls that can be completed.</summary>
    private void Wake()
    {
        if (_windowOpened is { } opened
            && (_isBroken || EndSentAt is not null || _unread <= _world.Settings.WindowBytes))
        {
            _windowOpened = null;
            if (_isBroken)
                opened.SetException(Broken());
            else
                opened.SetResult();
        }

        if (_receiveBuffer is not { } buffer || !(_received.Count > 0 || _hasReceivedEnd || _isBroken))
            return;

        _receiveBuffer = null;
        if (Read(buffer.Span) is >= 0 and int count)
            _receive.SetResult(count);
        else
            _receive.SetException(Broken());
    }

    /// <summary>The number of bytes read; 0 at the end of the stream, -1 after a reset.</summary>
    private int Read(Span<byte> buffer)
    {
        int count = 0;
        while (count < buffer.Length && _received.TryPeek(out byte[]? segment))
        {
            int part = Math.Min(buffer.Length - count, segment.Length - _offset);
            segment.AsSpan(_offset, part).CopyTo(buffer[count..]);
            (count, _offset) = (count + part, _offset + part);
            if (_offset == segment.Length)
            {
                _received.Dequeue();
                _offset = 0;
            }
        }

        Peer._unread -= count;
        if (Peer.Process is null)
            _reads.Add((Peer.BytesSent - Peer._unread, _world.Now));

        if (Peer._windowOpened is not null)
            Peer.WakeLater();

        // A read into an empty buffer only waits for bytes.
        bool isEnd = count == 0 && _received.Count == 0;
        if (isEnd)
            EndReadAt ??= _world.Now;

        return isEnd && _isBroken && !_hasReceivedEnd ? -1 : count;
    }
}
