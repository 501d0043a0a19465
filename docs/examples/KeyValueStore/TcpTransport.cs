using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Raft.Storage;

namespace KeyValueStore;

/// <summary>
/// One port for clients and peers, without authentication. A client sends lines of text. A peer sends the line
/// "peer CLUSTER FROM TO ADDRESS", and then Raft's frames. The handlers run on the thread pool; the methods that send
/// belong to the node's event loop.
/// </summary>
internal sealed class TcpTransport(string cluster, int id, string address)
{
    private const int MaxMessageBytes = 8 * 1024 * 1024;
    private const int MaxLineBytes = 64 * 1024;
    private const int MaxHeaderBytes = 16;
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(10);

    private readonly Dictionary<int, PeerLink> _links = [];

    public string Address => address;

    /// <summary>Reports a peer's address, because a node must also answer peers that are not in its log yet.</summary>
    public required Func<int, string, ValueTask> OnConnected { get; init; }

    public required Func<int, byte[], ValueTask> OnFrame { get; init; }

    public required Func<int, ValueTask> OnDisconnected { get; init; }

    public required Func<string, Task<string>> OnRequest { get; init; }

    public void SetAddress(int peer, string peerAddress) => LinkTo(peer).Address = peerAddress;

    /// <summary>Encodes messages for a peer. They leave at the next <see cref="Flush"/>.</summary>
    public RaftFrameWriter To(int peer) => LinkTo(peer).Writer;

    public void Flush()
    {
        foreach (PeerLink link in _links.Values)
            link.Flush();
    }

    public async Task ListenAsync(Action onListening)
    {
        using TcpListener listener = new(IPEndPoint.Parse(address));
        listener.Start();
        onListening();
        while (true)
            _ = ServeAsync(await listener.AcceptSocketAsync());
    }

    private PeerLink LinkTo(int peer) =>
        _links.GetValueOrDefault(peer) ?? (_links[peer] = new PeerLink($"peer {cluster} {id} {peer} {address}\n"));

    private async Task ServeAsync(Socket socket)
    {
        await using NetworkStream stream = new(socket, ownsSocket: true);
        PipeReader input = PipeReader.Create(stream);
        try
        {
            while (await ReadAsync(input, LineLength, MaxLineBytes) is { } bytes)
            {
                string line = Encoding.UTF8.GetString(bytes).TrimEnd('\r', '\n');
                if (line.Split(' ') is ["peer", string name, string from, string to, string peerAddress])
                {
                    // The sender may mean a node that used to have this address.
                    if (name == cluster && to == $"{id}" && int.TryParse(from, out int peer) && peer > 0 && peer != id)
                        await ReceiveFramesAsync(input, peer, peerAddress);

                    return;
                }

                string reply = await OnRequest(line).WaitAsync(RequestTimeout);
                await stream.WriteAsync(Encoding.UTF8.GetBytes($"{reply}\n"));
            }
        }
        catch (Exception exception) when (exception is IOException or FormatException or TimeoutException)
        {
            // Closing the connection is the answer. A peer reconnects, and a client's outcome is unknown.
        }
        finally
        {
            await input.CompleteAsync();
        }
    }

    private async Task ReceiveFramesAsync(PipeReader input, int peer, string peerAddress)
    {
        await OnConnected(peer, peerAddress);
        try
        {
            while (await ReadAsync(input, FrameLength, MaxMessageBytes) is { } frame)
                await OnFrame(peer, frame);
        }
        finally
        {
            await OnDisconnected(peer);
        }
    }

    private static long LineLength(ReadOnlySequence<byte> bytes) =>
        bytes.PositionOf((byte)'\n') is { } end ? bytes.Slice(0, end).Length + 1 : 0;

    private static long FrameLength(ReadOnlySequence<byte> bytes) =>
        RaftFrameReader.LengthOf(bytes.Slice(0, Math.Min(bytes.Length, MaxHeaderBytes)).ToArray());

    /// <summary>Returns the next whole message, or null if the input has ended or the message is too long.</summary>
    private static async Task<byte[]?> ReadAsync(PipeReader input, Func<ReadOnlySequence<byte>, long> measure, int max)
    {
        while (true)
        {
            ReadResult read = await input.ReadAsync();
            long length = measure(read.Buffer); // 0 until the length is known
            if (length > 0 && length <= read.Buffer.Length)
            {
                byte[] message = read.Buffer.Slice(0, length).ToArray(); // a copy, because the log keeps it
                input.AdvanceTo(read.Buffer.GetPosition(length));
                return message;
            }

            if (read.IsCompleted || read.Buffer.Length > max)
                return null;

            input.AdvanceTo(read.Buffer.Start, examined: read.Buffer.End);
        }
    }
}
