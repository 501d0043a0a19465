using System.Buffers;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Threading.Channels;
using Raft.Storage;

namespace KeyValueStore;

/// <summary>
/// The outgoing connection to one peer. It drops messages while the peer is slow or down, so the event loop never waits
/// for the network. Raft sends again whatever is still needed.
/// </summary>
internal sealed class PeerLink
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    private readonly ArrayBufferWriter<byte> _batch = new();
    private readonly Channel<byte[]> _queue =
        Channel.CreateBounded<byte[]>(new BoundedChannelOptions(64) { FullMode = BoundedChannelFullMode.DropOldest });

    public PeerLink(string greeting)
    {
        Writer = new RaftFrameWriter(_batch);
        _ = SendAsync(Encoding.UTF8.GetBytes(greeting));
    }

    public string Address { get; set; } = "";

    public RaftFrameWriter Writer { get; }

    public void Flush()
    {
        if (_batch.WrittenCount > 0)
            _queue.Writer.TryWrite(_batch.WrittenSpan.ToArray());

        _batch.ResetWrittenCount();
    }

    private async Task SendAsync(byte[] greeting)
    {
        await foreach (byte[] first in _queue.Reader.ReadAllAsync())
        {
            try
            {
                using Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                await socket.ConnectAsync(IPEndPoint.Parse(Address)).WaitAsync(Timeout);
                for (byte[] batch = [.. greeting, .. first]; ; batch = await _queue.Reader.ReadAsync())
                    await socket.SendAsync(batch).WaitAsync(Timeout);
            }
            catch (Exception exception) when (exception is SocketException or TimeoutException or FormatException)
            {
                // The next batch tries a new connection.
            }
        }
    }
}
