using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Raft.Storage;

/// <summary>A connection to another node, whoever made it: frames both ways.</summary>
internal sealed class NodeConnection : IDisposable
{
    /// <summary>Limit for the greeting, because the other side is not known yet.</summary>
    private const int LargestGreeting = 4096;

    private readonly Transport _transport;
    private readonly SendQueue _queue;
    private readonly byte[] _received = new byte[LargestGreeting];
    private int _length;

    public NodeConnection(Transport transport)
    {
        _transport = transport;
        _queue = new SendQueue(transport, _ => transport.Close());
    }

    public Transport Transport => _transport;

    /// <summary>Where frames go.</summary>
    public SendQueue Queue => _queue;

    /// <summary>What came behind the first words.</summary>
    public ReadOnlyMemory<byte> Rest => _received.AsMemory(0, _length);

    /// <summary>Sends what was queued, and waits until it has left.</summary>
    public Task SendAsync()
    {
        _queue.Flush();
        return _queue.EmptiedAsync();
    }

    /// <summary>Sends what was queued, and waits for the answer.</summary>
    /// <exception cref="IOException">The other side says something else, or closes.</exception>
    public async Task<NodeAnswer> AnswerAsync(PeerFrame kind, CancellationToken cancellation)
    {
        _queue.Flush();
        byte[] frame = await ReceiveGreetingAsync(cancellation).ConfigureAwait(false);
        ByteReader reader = PeerCodec.Open(frame);
        return PeerCodec.Kind(frame) == kind
            ? NodeCodec.ReadAnswer(ref reader)
            : throw new IOException("the other side is not a RaftNode");
    }

    /// <summary>Waits for a frame of the first words.</summary>
    /// <exception cref="IOException">The other side has closed.</exception>
    /// <exception cref="FormatException">It speaks of something else.</exception>
    public async Task<byte[]> ReceiveGreetingAsync(CancellationToken cancellation)
    {
        using CancellationTokenRegistration closing = cancellation.Register(Dispose);
        try
        {
            int length;
            while ((length = PeerCodec.FrameLength(_received.AsSpan(0, _length))) == 0 || length > _length)
            {
                int count = length <= LargestGreeting
                    ? await _transport.ReceiveAsync(_received.AsMemory(_length)).ConfigureAwait(false)
                    : throw new FormatException($"A greeting of {length} bytes.");
                _length += count > 0 ? count : throw new IOException("closed by the other side");
            }

            byte[] frame = _received[..length];
            _length -= length;
            _received.AsSpan(length, _length).CopyTo(_received);
            return frame;
        }
        catch (Exception exception) when (cancellation.IsCancellationRequested
            && exception is IOException or SocketException or ObjectDisposedException)
        {
            throw new OperationCanceledException(exception.Message, exception, cancellation);
        }
    }

    public void Dispose()
    {
        _queue.Close();
        _transport.Close();
    }
}
