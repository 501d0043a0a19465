using System.Buffers.Binary;
using Raft.Core;

namespace Raft.Storage.Log;

/// <summary>The kind of a record in a segment file. The values are stored on disk; never change them.</summary>
internal enum RecordKind : byte
{
    /// <summary>An application entry. The first three values equal those of <see cref="EntryType"/>.</summary>
    Application = EntryType.Application,

    Noop = EntryType.Noop,

    Configuration = EntryType.Configuration,

    /// <summary>
    /// The first record of a segment. Its id is that of the log's last entry. Its payload is the log's base: the id of
    /// the last entry that compaction has discarded.
    /// </summary>
    Start = 16,

    /// <summary>The entries after the record's id are removed.</summary>
    Truncate = 17,

    /// <summary>The entries up to the record's id are discarded, because a snapshot covers them.</summary>
    Compact = 18,

    /// <summary>All entries are discarded, and the log continues after the record's id.</summary>
    Reset = 19,

    /// <summary>
    /// A record without data, whose header proves to recovery that the earlier records were durable. Written when the
    /// log goes idle or closes.
    /// </summary>
    Mark = 20,
}

/// <summary>
/// The header of a record, which the payload follows. Its fields are little-endian: CRC-32C, payload length, the
/// record's own position, durable position, term, index, time and kind. The CRC covers the rest of the header and the
/// payload, and is seeded with the segment's salt. The durable position tells how far the log was durable when the
/// record was written.
/// </summary>
/// <remarks>
/// <see cref="Durable"/> lets recovery distinguish corruption from a torn tail. A power failure may persist a later
/// unsynced record and lose an earlier one, so a gap alone proves nothing. But if a later record says that the
/// unreadable position was already durable, the disk has corrupted it.
/// </remarks>
internal readonly record struct LogRecord(
    LogPosition Position, LogPosition Durable, EntryId Id, long Time, RecordKind Kind, int PayloadLength)
{
    public const int HeadSize = 52;

    /// <summary>Payload of a <see cref="RecordKind.Start"/> record: the base's term and index.</summary>
    public const int StartPayloadSize = 16;

    private const int CrcSize = 4;

    // The offsets of the header's fields.
    private const int PayloadLengthAt = 4;
    private const int PositionAt = 8;
    private const int DurableAt = 16;
    private const int TermAt = 24;
    private const int IndexAt = 32;
    private const int TimeAt = 40;
    private const int KindAt = 48;

    public bool IsEntry => Kind <= RecordKind.Configuration;

    public long Size => HeadSize + (long)PayloadLength;

    public LogPosition End => Position.Plus(Size);

    /// <summary>Writes the header except for the durable position and the CRC, which <see cref="Seal"/> adds.</summary>
    public void Write(Span<byte> header)
    {
        BinaryPrimitives.WriteInt32LittleEndian(header[PayloadLengthAt..], PayloadLength);
        BinaryPrimitives.WriteUInt64LittleEndian(header[PositionAt..], Position.Packed);
        BinaryPrimitives.WriteInt64LittleEndian(header[TermAt..], Id.Term);
        BinaryPrimitives.WriteInt64LittleEndian(header[IndexAt..], Id.Index);
        BinaryPrimitives.WriteInt64LittleEndian(header[TimeAt..], Time);
        BinaryPrimitives.WriteInt32LittleEndian(header[KindAt..], (byte)Kind);
    }

    /// <summary>Completes a header in place with the durable position and the CRC.</summary>
    /// <param name="header">The header, followed by the payload unless that is passed separately.</param>
    /// <param name="durable">The position up to which the log is durable now.</param>
    /// <param name="separatePayload">The payload, if it does not follow the header in memory.</param>
    /// <param name="salt">The segment's checksum seed.</param>
    public static void Seal(Span<byte> header, LogPosition durable, ReadOnlySpan<byte> separatePayload, uint salt)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(header[DurableAt..], durable.Packed);
        uint crc = Crc32C.Append(Crc32C.Append(salt, header[CrcSize..]), separatePayload);
        BinaryPrimitives.WriteUInt32LittleEndian(header, crc);
    }

    /// <summary>
    /// Reads the position and payload length of a header that this process wrote, without validation.
    /// </summary>
    public static (LogPosition Position, int PayloadLength) Peek(ReadOnlySpan<byte> header) => (
        LogPosition.Unpack(BinaryPrimitives.ReadUInt64LittleEndian(header[PositionAt..])),
        BinaryPrimitives.ReadInt32LittleEndian(header[PayloadLengthAt..]));

    /// <summary>
    /// Parses a header, and returns false if it is not valid for this position. The CRC is not checked.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> header, LogPosition expected, out LogRecord record)
    {
        record = default;
        if (BinaryPrimitives.ReadUInt64LittleEndian(header[PositionAt..]) != expected.Packed)
            return false;

        int kind = BinaryPrimitives.ReadInt32LittleEndian(header[KindAt..]);
        record = new LogRecord(
            expected,
            LogPosition.Unpack(BinaryPrimitives.ReadUInt64LittleEndian(header[DurableAt..])),
            new EntryId(BinaryPrimitives.ReadInt64LittleEndian(header[TermAt..]),
                BinaryPrimitives.ReadInt64LittleEndian(header[IndexAt..])),
            BinaryPrimitives.ReadInt64LittleEndian(header[TimeAt..]),
            (RecordKind)kind,
            BinaryPrimitives.ReadInt32LittleEndian(header[PayloadLengthAt..]));
        return IsKnown(kind) && record.PayloadLength >= 0 && record.Durable <= expected
            && record.Id is { Term: >= 0, Index: >= 0 };
    }

    public static uint ChecksumIn(ReadOnlySpan<byte> header) => BinaryPrimitives.ReadUInt32LittleEndian(header);

    public static uint ChecksumOf(ReadOnlySpan<byte> headerAndPayload, uint salt) =>
        Crc32C.Append(salt, headerAndPayload[CrcSize..]);

    public static void WriteBase(Span<byte> payload, EntryId @base)
    {
        BinaryPrimitives.WriteInt64LittleEndian(payload, @base.Term);
        BinaryPrimitives.WriteInt64LittleEndian(payload[8..], @base.Index);
    }

    public static EntryId ReadBase(ReadOnlySpan<byte> payload) => new(
        BinaryPrimitives.ReadInt64LittleEndian(payload), BinaryPrimitives.ReadInt64LittleEndian(payload[8..]));

    private static bool IsKnown(int kind) => kind is >= 0 and <= (int)RecordKind.Configuration
        or >= (int)RecordKind.Start and <= (int)RecordKind.Mark;
}
