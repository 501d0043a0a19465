using System.Buffers;
using System.Buffers.Binary;

namespace Raft.Storage.Links;

/// <summary>
/// Sends a stream of frames, in pieces of any size, and adds their checksums if the connection has negotiated those.
/// Only one send may be pending at a time.
/// </summary>
/// <remarks>
/// This happens on the way to the socket, because frames may be queued before the handshake has ended, and so that no
/// lock is held meanwhile. <see cref="FrameVerifier"/> describes the format.
/// </remarks>
internal sealed class FrameSender(Transport transport) : ISendTarget
{
    private readonly ArrayBufferWriter<byte> _output = new();
    private readonly byte[] _header = new byte[PeerCodec.HeaderSize];
    private int _headerLength;

    // Of the frame in progress: the bytes after its header that are yet to come, and the checksum of the others.
    private int _missing;
    private uint _checksum;

    public ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
    {
        if (!transport.HasFrameChecksums)
            return transport.SendAsync(bytes);

        // The middle of a large frame needs no copy.
        if (bytes.Length < _missing)
        {
            CountBody(bytes.Span);
            return transport.SendAsync(bytes);
        }

        _output.ResetWrittenCount();
        for (ReadOnlySpan<byte> rest = bytes.Span; !rest.IsEmpty;)
            rest = rest[(_missing == 0 ? TakeHeader(rest) : TakeBody(rest))..];

        return transport.SendAsync(_output.WrittenMemory);
    }

    public void Shutdown() => transport.Shutdown();

    /// <returns>The number of bytes taken.</returns>
    private int TakeHeader(ReadOnlySpan<byte> bytes)
    {
        int count = Math.Min(bytes.Length, _header.Length - _headerLength);
        bytes[..count].CopyTo(_header.AsSpan(_headerLength));
        _headerLength += count;
        if (_headerLength < _header.Length)
            return count;

        _headerLength = 0;
        _missing = PeerCodec.FrameLength(_header) - _header.Length;
        _checksum = Crc32C.Of(_header);
        WriteChecksum(_checksum | FrameVerifier.Mark);
        _output.Write(_header);
        EndFrameIfWhole();
        return count;
    }

    /// <returns>The number of bytes taken.</returns>
    private int TakeBody(ReadOnlySpan<byte> bytes)
    {
        ReadOnlySpan<byte> body = bytes[..Math.Min(bytes.Length, _missing)];
        CountBody(body);
        _output.Write(body);
        EndFrameIfWhole();
        return body.Length;
    }

    private void CountBody(ReadOnlySpan<byte> body)
    {
        _checksum = Crc32C.Append(_checksum, body);
        _missing -= body.Length;
    }

    private void EndFrameIfWhole()
    {
        if (_missing == 0)
            WriteChecksum(_checksum);
    }

    private void WriteChecksum(uint checksum)
    {
        BinaryPrimitives.WriteUInt32LittleEndian(_output.GetSpan(sizeof(uint)), checksum);
        _output.Advance(sizeof(uint));
    }
}
