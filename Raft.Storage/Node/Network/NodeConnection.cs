using System.Net.Sockets;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>An inbound or outbound connection between two nodes, with the operations of its handshake.</summary>
internal sealed class NodeConnection(Transport transport) : IDisposable
{
    // During the handshake the peer is not yet trusted, so limit how much it can make this node buffer.
    private const int MaxHandshakeFrame = 4096;

    public Transport Transport => transport;

    public SendQueue Queue { get; } = new(transport.Frames, _ => transport.Close());

    public static TimeSpan HandshakeTimeout(RaftNodeOptions options) => options.Raft.ElectionTimeout * 2;

    /// <summary>
    /// Sends the queued frames and waits until they are written, so that another writer can take over the connection.
    /// </summary>
    public Task FlushAsync(CancellationToken cancellation)
    {
        Queue.Flush();
        return Queue.WaitUntilEmptyAsync().WaitAsync(cancellation);
    }

    /// <summary>Sends the queued frames, and reads the reply.</summary>
    /// <exception cref="IOException">The peer sent another kind of frame, or closed the connection.</exception>
    public async Task<NodeAnswer> ReadReplyAsync(PeerFrame kind, CancellationToken cancellation)
    {
        await FlushAsync(cancellation).ConfigureAwait(false);
        byte[] frame = await ReadFrameAsync(cancellation).ConfigureAwait(false);
        ByteReader reader = PeerCodec.Open(frame);
        return PeerCodec.Kind(frame) == kind
            ? NodeCodec.ReadAnswer(ref reader)
            : throw new IOException("the other side is not a RaftNode");
    }

    /// <summary>Reads a frame of the handshake.</summary>
    /// <exception cref="IOException">The peer closed the connection.</exception>
    /// <exception cref="FormatException">The peer speaks another protocol.</exception>
    public async Task<byte[]> ReadFrameAsync(CancellationToken cancellation)
    {
        using CancellationTokenRegistration closing = cancellation.Register(Close);
        TransportReader input = transport.Reader;
        try
        {
            while (true)
            {
                int length = PeerCodec.FrameLength(input.Unread.Span); // 0 until the header has arrived
                if (length > MaxHandshakeFrame)
                    throw new FormatException($"A handshake frame of {length} bytes.");

                if (length > 0 && length <= input.Length)
                {
                    byte[] frame = input.Unread[..length].ToArray();
                    input.Consume(length);
                    return frame;
                }

                if (!await input.ReadAsync(length).ConfigureAwait(false))
                    throw new IOException("closed by the other side");
            }
        }
        catch (Exception exception) when (cancellation.IsCancellationRequested
            && exception is IOException or SocketException or ObjectDisposedException)
        {
            throw new OperationCanceledException(exception.Message, exception, cancellation);
        }
    }

    /// <summary>Aborts the connection. Thread-safe.</summary>
    public void Close()
    {
        Queue.Close();
        transport.Close();
    }

    /// <summary>
    /// Closes the connection and releases its receive buffer. Only the task that reads from the connection may call
    /// this.
    /// </summary>
    public void Dispose()
    {
        Close();
        transport.Reader.Complete();
    }
}
