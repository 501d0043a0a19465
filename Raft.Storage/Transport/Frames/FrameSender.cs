using System.Buffers.Binary;
using System.Runtime.CompilerServices;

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
    private const int EmptyFrameSize = PeerCodec.HeaderSize + (2 * sizeof(uint));

    private readonly byte[] _header = new byte[PeerCodec.HeaderSize];
    private int _headerLength;

    // Of the frame in progress: the bytes after its header that are yet to come, and the checksum of the others.
    private int _missing;
    private uint _checksum;

    // Rented for one send, so that an idle link holds no buffer.
    private byte[] _output = [];
    private int _outputLength;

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

        return SendCopyAsync(bytes);
    }

    public void Shutdown() => transport.Shutdown();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendCopyAsync(ReadOnlyMemory<byte> bytes)
    {
        // Buffers up to the block size are pooled even in a small heap.
        _output = BufferPool.Rent((int)Math.Min((2L * bytes.Length) + EmptyFrameSize, SendQueue.BlockSize));
        while (!bytes.IsEmpty)
        {
            _outputLength = 0;
            while (!bytes.IsEmpty && _output.Length - _outputLength >= EmptyFrameSize)
                bytes = bytes[(_missing == 0 ? TakeHeader(bytes.Span) : TakeBody(bytes.Span))..];

            await transport.SendAsync(_output.AsMemory(0, _outputLength)).ConfigureAwait(false);
        }

        BufferPool.Return(_output);
        _output = [];
    }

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
        Write(_header);
        EndFrameIfWhole();
        return count;
    }

    /// <returns>The number of bytes taken.</returns>
    private int TakeBody(ReadOnlySpan<byte> bytes)
    {
        int space = _output.Length - _outputLength - sizeof(uint);
        ReadOnlySpan<byte> body = bytes[..Math.Min(bytes.Length, Math.Min(_missing, space))];
        CountBody(body);
        Write(body);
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
        BinaryPrimitives.WriteUInt32LittleEndian(_output.AsSpan(_outputLength), checksum);
        _outputLength += sizeof(uint);
    }

    private void Write(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_output.AsSpan(_outputLength));
        _outputLength += bytes.Length;
    }
}
