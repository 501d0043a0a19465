using System.Net.Sockets;
using System.Threading.Channels;

namespace Raft.Storage.Links;

/// <summary>
/// A second connection to a peer for large frames, which would delay the heartbeats on the main connection. It sends
/// their payloads without copying them. If the connection ends, its queued frames are lost.
/// </summary>
internal sealed class FrameLane : IFrameLane
{
    // The sending thread yields after each piece, so that it also serves other connections.
    private const int PieceBytes = 256 * 1024;

    private readonly Channel<QueuedFrame> _queue = Channel.CreateUnbounded<QueuedFrame>();
    private readonly CancellationTokenSource _stop = new();
    private volatile bool _hasEnded;
    private volatile bool _wasAccepted;

    // Wakes the sender. The channel's own wait would continue on the thread pool, outside a simulator's control.
    private Completion? _wakeUp;

    /// <param name="connect">Connects and runs the handshake.</param>
    public FrameLane(Func<CancellationToken, Task<Transport>> connect) => _ = RunAsync(connect);

    public bool HasEnded => _hasEnded;

    public bool WasAccepted => _wasAccepted;

    public void Send(byte[] head, ReadOnlyMemory<byte> payload, byte[] tail)
    {
        // The payload lies in pooled, reference-counted memory. Hold a reference until it is sent or dropped.
        PayloadBlock.Retain(payload);
        if (!_queue.Writer.TryWrite(new QueuedFrame(head, payload, tail)))
            PayloadBlock.Release(payload);

        Wake();
    }

    public void Dispose()
    {
        _stop.Cancel();
        Wake();
    }

    private void Wake() => Interlocked.Exchange(ref _wakeUp, null)?.SetResult();

    /// <summary>Waits for the next frame; null once the lane is stopped.</summary>
    private async Task<QueuedFrame?> TakeAsync()
    {
        while (true)
        {
            // Publish the signal before the checks, so that a Wake after them is not lost.
            Completion wakeUp = new();
            Interlocked.Exchange(ref _wakeUp, wakeUp);
            if (_stop.IsCancellationRequested)
                return null;

            if (_queue.Reader.TryRead(out QueuedFrame frame))
                return frame;

            await wakeUp.Task.ConfigureAwait(false);
        }
    }

    private async Task RunAsync(Func<CancellationToken, Task<Transport>> connect)
    {
        await Platform.Yield();
        Transport? transport = null;
        try
        {
            transport = await connect(_stop.Token).ConfigureAwait(false);
            _wasAccepted = true;
            using CancellationTokenRegistration closing = _stop.Token.Register(transport.Close);
            _ = DetectEndAsync(transport);
            while (await TakeAsync().ConfigureAwait(false) is { } frame)
            {
                try
                {
                    await transport.Frames.SendAsync(frame.Head).ConfigureAwait(false);
                    await SendAsync(transport.Frames, frame.Payload).ConfigureAwait(false);
                    await transport.Frames.SendAsync(frame.Tail).ConfigureAwait(false);
                }
                finally
                {
                    PayloadBlock.Release(frame.Payload);
                }
            }
        }
        catch (Exception exception) when (exception is IOException or SocketException or OperationCanceledException
            or ObjectDisposedException)
        {
            // Raft learns from the next heartbeat that entries are missing, and sends them again.
        }
        finally
        {
            transport?.Close();
            _hasEnded = true;
            _queue.Writer.Complete();
            while (_queue.Reader.TryRead(out QueuedFrame unsent))
                PayloadBlock.Release(unsent.Payload);
        }
    }

    private static async Task SendAsync(ISendTarget frames, ReadOnlyMemory<byte> payload)
    {
        while (!payload.IsEmpty)
        {
            int count = Math.Min(PieceBytes, payload.Length);
            await frames.SendAsync(payload[..count]).ConfigureAwait(false);
            payload = payload[count..];
            await Platform.Yield();
        }
    }

    /// <summary>The peer never sends on this connection, so a read only detects its end.</summary>
    private async Task DetectEndAsync(Transport transport)
    {
        try
        {
            await transport.Reader.ReadAsync().ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            // A failure ends the connection, too.
        }

        transport.Reader.Complete();
        Dispose();
    }

    private readonly record struct QueuedFrame(byte[] Head, ReadOnlyMemory<byte> Payload, byte[] Tail);
}
