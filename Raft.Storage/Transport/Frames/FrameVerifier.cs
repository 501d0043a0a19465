using System.Buffers.Binary;

namespace Raft.Storage.Links;

/// <summary>Finds the frames that one connection receives, and verifies their checksums.</summary>
/// <remarks>
/// TCP's own checksum misses some damage, and a damaged write would be stored by every member. So a frame is sent
/// between two CRC-32C values, which are little-endian:
/// <code>
/// checksum of the header, with the highest bit set (4) | header (5) | body | checksum of header and body (4)
/// </code>
/// The first reveals a damaged length at once; the receiver would otherwise wait for bytes that never come. Its highest
/// bit makes it invalid as the length of a handshake's frame, which has no checksums, so the two cannot be confused.
/// </remarks>
internal sealed class FrameVerifier
{
    public const uint Mark = 0x8000_0000;

    private const int ChecksumSize = sizeof(uint);

    // A long frame is verified as it arrives, while its bytes are in the processor's cache.
    private int _verifiedLength;
    private uint _checksum;

    /// <summary>
    /// Returns how many bytes the first frame takes on the connection, or 0 if that is not known yet. If they have all
    /// arrived, the frame is intact, and the next call must begin after it.
    /// </summary>
    /// <exception cref="FormatException">The frame is damaged.</exception>
    public int Measure(ReadOnlySpan<byte> unread)
    {
        if (unread.Length < ChecksumSize + PeerCodec.HeaderSize)
            return 0;

        ReadOnlySpan<byte> frame = unread[ChecksumSize..];
        if (_verifiedLength == 0)
            VerifyHeader(frame[..PeerCodec.HeaderSize], BinaryPrimitives.ReadUInt32LittleEndian(unread));

        int length = PeerCodec.FrameLength(frame);
        int arrived = Math.Min(length, frame.Length);
        _checksum = Crc32C.Append(_checksum, frame[_verifiedLength..arrived]);
        _verifiedLength = arrived;
        if (frame.Length >= length + ChecksumSize)
        {
            ThrowIfDifferent(_checksum, BinaryPrimitives.ReadUInt32LittleEndian(frame[length..]));
            _verifiedLength = 0;
        }

        return length + (2 * ChecksumSize);
    }

    /// <summary>A whole frame, without its checksums.</summary>
    public static ReadOnlyMemory<byte> FrameIn(ReadOnlyMemory<byte> measured) => measured[ChecksumSize..^ChecksumSize];

    /// <summary>What has arrived of an incomplete frame whose length is known.</summary>
    public static ReadOnlyMemory<byte> StartIn(ReadOnlyMemory<byte> unread) => unread[ChecksumSize..];

    private void VerifyHeader(ReadOnlySpan<byte> header, uint sent)
    {
        _checksum = Crc32C.Of(header);
        _verifiedLength = header.Length;
        ThrowIfDifferent(_checksum | Mark, sent);
    }

    private static void ThrowIfDifferent(uint computed, uint sent)
    {
        if (computed != sent)
            throw new FormatException("A frame has a wrong checksum. Check the network and the memory of both nodes.");
    }
}
