using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>Handles the frames that other nodes send.</summary>
internal interface IPeerReceiver
{
    /// <summary>Handles one frame, including its header. Its bytes are valid only during the call.</summary>
    /// <exception cref="FormatException">The frame is malformed or of an unknown kind.</exception>
    void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch);

    /// <summary>Called when more of a frame has arrived, but not its end.</summary>
    /// <param name="from">The sender.</param>
    /// <param name="start">The frame so far, which is valid only during the call.</param>
    void Receiving(int from, ReadOnlyMemory<byte> start)
    {
    }

    /// <summary>
    /// Completes when the receiver can take more frames. Nothing is read until then, which applies backpressure to the
    /// sender.
    /// </summary>
    ValueTask ReadyAsync() => ValueTask.CompletedTask;

    /// <summary>Called when a node's connection has ended.</summary>
    void Disconnected(int from);
}

/// <summary>State that an incoming connection reuses for each of its frames.</summary>
internal sealed class PeerFrameContext
{
    internal LogEntry[] Entries = new LogEntry[64];

    internal PeerFrameContext()
    {
    }

    /// <summary>Whether the frame has its own array, so that the receiver may keep it instead of copying it.</summary>
    public bool MayKeepFrame { get; internal set; }
}

/// <summary>
/// Reads the frames of a connection from another node, after the handshake. A frame starts with its length, not
/// counting this field (4 bytes, little-endian), and its kind (1 byte). The kinds 10 to 12 are reserved for messages of
/// the application that hosts the node.
/// </summary>
internal static class PeerReader
{
    private const int MinCapacity = 64 * 1024;

    // The buffer of a larger frame is not reused, so the receiver may keep the frame without copying it.
    private const int MaxReusedCapacity = 4 * 1024 * 1024;

    /// <summary>
    /// Passes frames to the receiver until the connection ends or a frame is damaged. Then closes the connection and
    /// calls <see cref="IPeerReceiver.Disconnected"/>.
    /// </summary>
    public static async Task RunAsync(Transport transport, int from, IPeerReceiver receiver, ILogger logger)
    {
        TransportReader input = transport.Reader;
        input.ExpectFrames(MinCapacity, MaxReusedCapacity);
        PeerFrameContext scratch = new();
        FrameVerifier verifier = new();
        try
        {
            int needed;
            do
            {
                await input.YieldIfBusyAsync().ConfigureAwait(false);
                int unread = input.Length;
                needed = DispatchFrames(input, verifier, from, receiver, scratch);
                // No frame was completed, so the new bytes belong to one that is still arriving.
                if (needed > 0 && input.Length == unread)
                    receiver.Receiving(from, FrameVerifier.StartIn(input.Unread));

                await receiver.ReadyAsync().ConfigureAwait(false);
            }
            while (input.Accept(await input.ReceiveAsync(needed).ConfigureAwait(false)));
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            logger.LogDebug("Connection from node {NodeId} ended: {Reason}", from, exception.Message);
        }
        catch (FormatException exception)
        {
            logger.LogWarning("Closing the connection from node {NodeId}: {Reason}", from, exception.Message);
        }
        finally
        {
            transport.Close();
            input.Complete();
            receiver.Disconnected(from);
        }
    }

    /// <summary>
    /// Dispatches all complete frames. Returns the length of the incomplete frame that follows, or 0 if its length has
    /// not arrived yet.
    /// </summary>
    private static int DispatchFrames(
        TransportReader input, FrameVerifier verifier, int from, IPeerReceiver receiver, PeerFrameContext scratch)
    {
        while (true)
        {
            ReadOnlyMemory<byte> unread = input.Unread;
            int length = verifier.Measure(unread.Span);
            if (length == 0 || length > unread.Length)
                return length;

            input.Consume(length);
            scratch.MayKeepFrame = length > MaxReusedCapacity && input.TryDetachConsumed();
            receiver.Receive(from, FrameVerifier.FrameIn(unread[..length]), scratch);
        }
    }
}
