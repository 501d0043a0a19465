using System.Buffers.Binary;

namespace Redis.Server.Engine.Once;

/// <summary>A view of one record in <see cref="StoredReplies"/>, which has the layout.</summary>
internal readonly ref struct StoredReply
{
    private const int FingerprintAt = 8;
    private const int SlotAt = 20;
    private const int VersionAt = 22;
    private const int TokenLengthAt = 23;
    private const int TokenAt = 24;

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

    /// <summary>A hash of the request, which detects the reuse of a token for a different request.</summary>
    public ulong Fingerprint => BinaryPrimitives.ReadUInt64LittleEndian(_record[FingerprintAt..]);

    /// <summary>The hash slot of the request's first key; -1 if it has no key.</summary>
    public int Slot => BinaryPrimitives.ReadInt16LittleEndian(_record[SlotAt..]);

    /// <summary>The RESP version of the reply.</summary>
    public int Version => _record[VersionAt];

    public ReadOnlySpan<byte> Token => _record.Slice(TokenAt, _record[TokenLengthAt]);

    /// <summary>The RESP-encoded reply.</summary>
    public ReadOnlySpan<byte> Reply => _record[(TokenAt + _record[TokenLengthAt])..];
}
