using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Net.Sockets;
using Redis.Server.Proxy;

namespace Redis.Server.Tests.Simulation;

/// <summary>A connection of a <see cref="SimulatedProxy"/> to a client or a node.</summary>
[SuppressMessage("Design", "CA1001", Justification = "Its token source has no timer.")]
internal sealed class SimulatedLink(SimulatedCluster cluster, SimulatedProxy proxy) : ILink
{
    private const int ReadBytes = 4096;

    private static readonly TimeSpan ResetInterval = TimeSpan.FromMilliseconds(50);

    // The node may get, run and answer the last requests in this time.
    private static readonly TimeSpan LongestDelayOfFailure = TimeSpan.FromMilliseconds(10);

    private static readonly SearchValues<string> Refusals = SearchValues.Create(
        ["-NOPERM", "-READONLY", "-OOM", "-MISCONF", "-NOSCRIPT", "-UNBLOCKED force", "-ERR the token",
            "-TRYAGAIN own", "of: NOPERM", "of: MISCONF"], StringComparison.Ordinal);

    private readonly ArrayBufferWriter<byte> _unflushed = new();
    private readonly Queue<byte[]> _flushed = [];
    private readonly CancellationTokenSource _dialing = new();
    private TaskCompletionSource? _resumed;
    private string _lastReceived = "";
    private bool _isAtLineStart = true;
    private bool _isLastLineError;
    private bool _isSending;
    private bool _hasOutputEnded;
    private bool _hasInputEnded;
    private bool _hasLostReply;
    private bool _isAborted;
    private LinkUnit? _exceeded;

    public ILinkHandler? Handler { get; set; }

    /// <summary>Null until it is connected.</summary>
    public SimulatedSocket? Socket { get; private set; }

    /// <summary>The address that was dialed.</summary>
    public string? Target { get; init; }

    /// <summary>Null if the link does not fail by itself.</summary>
    public LinkLimit? Limit { get; set; }

    public int? PeerId => Socket?.Peer.NodeId;

    public bool IsClosed { get; private set; }

    public long Unsent { get; private set; }

    public bool IsPaused
    {
        get => _resumed is not null;
        set
        {
            if (value)
            {
                _resumed ??= new TaskCompletionSource();
            }
            else if (_resumed is { } resumed)
            {
                _resumed = null;
                proxy.Post(resumed.SetResult);
            }
        }
    }

    /// <summary>Resets both ends of a connection. What is in flight is lost.</summary>
    public static void Reset(SimulatedSocket socket)
    {
        socket.Reset(TimeSpan.Zero);
        socket.Peer.Reset(TimeSpan.Zero);
    }

    public async Task ConnectAsync(Func<CancellationToken, Task<Transport>> dial)
    {
        try
        {
            Start((SimulatedSocket)await dial(_dialing.Token).ConfigureAwait(false));
        }
        catch (Exception exception) when (exception is IOException or SocketException or OperationCanceledException)
        {
            proxy.Enter(() => Handler?.OnEnded(exception.Message));
        }
    }

    public void Start(SimulatedSocket socket)
    {
        Socket = socket;
        proxy.Post(() => _ = ReceiveAsync(socket));
        SendLater();
    }

    public void Send(ReadOnlySpan<byte> bytes)
    {
        if (_hasOutputEnded)
            return;

        _unflushed.Write(bytes);
        Unsent += bytes.Length;
    }

    public void Flush()
    {
        if (_unflushed.WrittenCount == 0)
            return;

        _flushed.Enqueue(_unflushed.WrittenSpan.ToArray());
        proxy.OnSent(Handler);
        _unflushed.ResetWrittenCount();
        SendLater();
    }

    public void EndOutput()
    {
        Flush();
        _hasOutputEnded = true;
        SendLater();
    }

    public void Close()
    {
        (Handler, IsClosed, IsPaused) = (null, true, false);
        EndOutput();
    }

    public void Abort()
    {
        proxy.OnAborted(Handler, _isLastLineError);
        (Handler, IsClosed, IsPaused) = (null, true, false);
        _isAborted = _hasOutputEnded = true;
        _flushed.Clear();
        _dialing.Cancel();
        ResetWhenReachable();
    }

    /// <summary>Across a cut, the node learns nothing of the reset, and may still get what was on its way.</summary>
    private void ResetWhenReachable()
    {
        if (Socket is not { IsClosed: false } socket)
            return;

        if (socket.IsHeld || cluster.Network.IsCut(socket.NodeId, socket.Peer.NodeId))
            cluster.Scheduler.After(ResetInterval, null, ResetWhenReachable);
        else
            socket.Reset(cluster.Network.Latency(socket.NodeId, socket.Peer.NodeId));
    }

    private void SendLater()
    {
        if (_isSending || Socket is not { } socket)
            return;

        _isSending = true;
        proxy.Post(() => _ = SendAsync(socket));
    }

    private async Task SendAsync(SimulatedSocket socket)
    {
        try
        {
            while (_flushed.TryDequeue(out byte[]? bytes))
            {
                int count = ApplyLimit(LinkUnit.Requests, bytes, socket);
                if (count > 0)
                {
                    Trace('>', bytes.AsSpan(0, count));
                    await socket.SendAsync(bytes.AsMemory(0, count)).ConfigureAwait(false);
                }

                Unsent -= bytes.Length;
                proxy.Enter(() => Handler?.OnSent());
            }
        }
        catch (IOException exception)
        {
            // An input that is still open reports the failure, after the replies that have arrived.
            (_hasOutputEnded, Unsent) = (true, 0);
            _flushed.Clear();
            proxy.Enter(_hasInputEnded ? () => Handler?.OnEnded(exception.Message) : () => Handler?.OnSent());
        }

        _isSending = false;
        if (_hasOutputEnded && !_isAborted)
            socket.ShutdownSend();

        CloseIfDone(socket);
    }

    private async Task ReceiveAsync(SimulatedSocket socket)
    {
        byte[] buffer = new byte[ReadBytes];
        string? failure = null;
        try
        {
            while (await socket.ReceiveAsync(buffer).ConfigureAwait(false) is > 0 and int count)
            {
                _hasLostReply |= proxy.LosesRepliesOf(socket.Peer.NodeId);
                if (_hasLostReply || Handler is null)
                    continue;

                count = ApplyLimit(LinkUnit.ReplyLines, buffer.AsSpan(0, count), socket);
                if (count == 0)
                    continue;

                Trace('<', buffer.AsSpan(0, count));
                NoteRefusal(buffer.AsSpan(0, count));
                NoteLastLine(buffer.AsSpan(0, count));
                proxy.Enter(() => Handler.OnReceived(buffer.AsSpan(0, count)));
                if (_resumed is { } resumed)
                    await resumed.Task.ConfigureAwait(false);
            }
        }
        catch (IOException exception)
        {
            failure = exception.Message;
        }

        Trace('<', failure is null ? "(end)"u8 : "(reset)"u8);
        _hasInputEnded = true;
        proxy.Enter(() => Handler?.OnEnded(failure));
        CloseIfDone(socket);
    }

    /// <summary>Returns how many of the bytes pass. The link fails soon after the first that does not.</summary>
    private int ApplyLimit(LinkUnit unit, ReadOnlySpan<byte> bytes, SimulatedSocket socket)
    {
        if (_exceeded == unit)
            return 0;
        if (Limit is not { } limit || limit.Unit != unit)
            return bytes.Length;

        int count = limit.Take(bytes);
        if (limit.IsExceeded)
        {
            _exceeded = unit;
            proxy.OnLimitExceeded(Handler);
            cluster.Scheduler.After(cluster.RandomTime(LongestDelayOfFailure), null, () => Reset(socket));
        }

        return count;
    }

    /// <summary>A read may end in the middle of an error's name.</summary>
    private void NoteRefusal(ReadOnlySpan<byte> bytes)
    {
        const int overlap = 16;
        string text = _lastReceived + System.Text.Encoding.Latin1.GetString(bytes);
        _lastReceived = text[Math.Max(0, text.Length - overlap)..];
        if (text.AsSpan().ContainsAny(Refusals))
            proxy.OnRefusal(Handler!);
    }

    private void NoteLastLine(ReadOnlySpan<byte> bytes)
    {
        int start = bytes[..^1].LastIndexOf((byte)'\n') + 1;
        if (start > 0 || _isAtLineStart)
            _isLastLineError = bytes[start] == '-';

        _isAtLineStart = bytes[^1] == '\n';
    }

    private void CloseIfDone(SimulatedSocket socket)
    {
        if (IsClosed && _hasInputEnded && !_isSending && !_isAborted)
            socket.Close();
    }

    private void Trace(char direction, ReadOnlySpan<byte> bytes)
    {
        if (cluster.Settings.Trace is not null && PeerId > 0)
        {
            string text = System.Text.Encoding.Latin1.GetString(bytes).ReplaceLineEndings(" ");
            cluster.Trace($"p{Socket!.Peer.Handle - 10_000}@n{PeerId} {direction} {text}");
        }
    }
}
