using System.Buffers.Binary;
using System.IO.Hashing;

namespace Redis.Server.Modules.Backups;

/// <summary>Reads a group's RDB file from a backup in chunks, and verifies the CRC-64 at its end.</summary>
internal sealed class GroupFileStream(
    Stream file, BackedUpGroup group, Action<BackedUpGroup, ReadOnlyMemory<byte>>? onChunk) : StreamBase
{
    private const int ChunkSize = 1024 * 1024;
    private const int CrcLength = RdbChecksum.Length;

    private readonly Crc64 _checksum = new(RdbFormat.Crc);
    private readonly byte[] _chunk = new byte[Math.Min(ChunkSize, group.Size)];
    private ReadOnlyMemory<byte> _unread;
    private long _remaining = group.Size;

    public override int Read(Span<byte> buffer)
    {
        if (_unread.IsEmpty && _remaining > 0)
            ReadChunk();

        int count = Math.Min(buffer.Length, _unread.Length);
        _unread.Span[..count].CopyTo(buffer);
        _unread = _unread[count..];
        return count;
    }

    public void ReadToEnd()
    {
        while (_remaining > 0)
            ReadChunk();
    }

    private void ReadChunk()
    {
        int count = (int)Math.Min(_remaining, _chunk.Length);
        long afterChunk = _remaining - count;
        if (afterChunk is > 0 and <= CrcLength)
            count -= CrcLength; // the last chunk must hold the whole CRC, and some data

        file.ReadExactly(_chunk, 0, count);
        _remaining -= count;
        bool isLast = _remaining <= 0;
        int summed = isLast ? Math.Max(0, count - CrcLength) : count;
        _checksum.Append(_chunk.AsSpan(0, summed));
        if (isLast && !EndsWithCrc(_chunk.AsSpan(0, count), _checksum.GetCurrentHashAsUInt64()))
            throw new InvalidDataException($"the file of group {group.Id} is damaged");

        _unread = _chunk.AsMemory(0, count);
        onChunk?.Invoke(group, _unread);
    }

    private static bool EndsWithCrc(ReadOnlySpan<byte> lastChunk, ulong checksum) =>
        lastChunk.Length > CrcLength
        && BinaryPrimitives.ReadUInt64LittleEndian(lastChunk[^CrcLength..]) == checksum
        && checksum != 0; // a zero-filled file would otherwise pass
}
