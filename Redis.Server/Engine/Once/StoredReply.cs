using System.Buffers.Binary;

namespace Redis.Server.Engine;

/// <summary>A view of one stored reply in <see cref="StoredReplies"/>.</summary>
internal readonly ref struct StoredReply
{
    private readonly ReadOnlySpan<byte> _record;

    /// <param name="record">The record's bytes, without padding.</param>
    /// <param name="length">The record's size, including padding.</param>
    public StoredReply(ReadOnlySpan<byte> record, int length)
    {
        _record = record;
        Length = length;
    }

    /// <summary>The record's size including padding; 0 if there is no record.</summary>
    public int Length { get; }

    public long ExpiresAt => BinaryPrimitives.ReadInt64LittleEndian(_record);

    public ulong Fingerprint => BinaryPrimitives.ReadUInt64LittleEndian(_record[8..]);

    public int Slot => BinaryPrimitives.ReadInt16LittleEndian(_record[20..]);

    /// <summary>The RESP version of the reply.</summary>
    public int Version => _record[22];

    public ReadOnlySpan<byte> Token => _record.Slice(24, _record[23]);

    /// <summary>The RESP-encoded reply.</summary>
    public ReadOnlySpan<byte> Reply => _record[(24 + _record[23])..];
}
