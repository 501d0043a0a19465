using Raft.Core.Codec;

namespace Raft.Core.Simple;

/// <summary>Holds a batch's messages. Each is a frame in an envelope that reveals damage and misdelivery.</summary>
internal sealed class MessageBatch(StoredState stored)
{
    private const byte Version = 1;

    // Checksum of the rest, version, cluster id, sender and receiver.
    private const int EnvelopeSize = 4 + 1 + 8 + 4 + 4;

    private readonly RingBuffer<(int To, int Length)> _messages = new();

    // There are two buffers, because a host may pass in a reply while it still holds the span of a message.
    private BatchBuffer _filling = new();
    private BatchBuffer _sending = new();

    /// <summary>Adds a message, and returns its frame for the caller to fill.</summary>
    public Span<byte> Add(int to, int frameLength)
    {
        Span<byte> message = _filling.Reserve(EnvelopeSize + frameLength);
        new ByteWriter(message[sizeof(int)..]).Put(Version).Put(stored.ClusterId).Put(stored.NodeId).Put(to);
        _messages.Add((to, message.Length));
        return message[EnvelopeSize..];
    }

    public void SendAll(ISimpleRaftHost host)
    {
        (_sending, _filling) = (_filling, _sending);
        for (Span<byte> rest = _sending.Written; !rest.IsEmpty;)
        {
            (int to, int length) = _messages.Take();
            new ByteWriter(rest).Put(ChecksumOf(rest[..length]));
            host.Send(to, rest[..length]);
            rest = rest[length..];
        }

        _sending.Clear();
    }

    /// <summary>Returns the frame of a received message, or throws <see cref="FormatException"/>.</summary>
    public ReadOnlySpan<byte> Open(ReadOnlySpan<byte> message, out int from, out long cluster)
    {
        ByteReader reader = new(message, 0);
        if (message.Length < EnvelopeSize || reader.Int() != ChecksumOf(message))
            throw new FormatException("The host must pass the bytes of one Send, unchanged, to one Receive.");
        if (reader.Byte() != Version)
            throw new FormatException("It has the format of a later release.");

        cluster = reader.Long();
        from = reader.Int();
        int to = reader.Int();
        if (to != stored.NodeId)
            throw new FormatException($"The host of node {from} must send it to node {to}, not {stored.NodeId}.");
        if (from <= 0 || from == to || cluster == 0)
            throw new FormatException("It has no valid sender.");
        if (message.Length < EnvelopeSize + MessageCodec.HeaderSize)
            throw new FormatException("It has no frame.");

        return message[EnvelopeSize..];
    }

    private static int ChecksumOf(ReadOnlySpan<byte> message) => (int)Crc32C.Of(message[sizeof(int)..]);
}
