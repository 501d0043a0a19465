using Raft.Core.Codec;

namespace Raft.Core.Simple;

/// <summary>
/// Frames the stored bytes as numbered records. A host may append after a torn record, and the next record then has the
/// torn one's number. So unreadable bytes are damage exactly if a number is missing after them.
/// </summary>
internal sealed class RecordChain
{
    private const byte Version = 1;

    // Magic, version, snapshot flag, store id, number, length of the body, and the checksum of these.
    private const int HeaderSize = 4 + 1 + 1 + 8 + 8 + 4 + 4;

    // The body's checksum and the end mark. That byte is not in the magic, so the start of the next record cannot
    // complete one that lacks only its last bytes.
    private const int TrailerSize = 4 + 1;
    private const byte EndMark = (byte)'\n';

    // The first record has neither a snapshot nor entries.
    private const int FirstRecordSize = HeaderSize + StoredState.MinBodySize + TrailerSize;

    private long _number;

    /// <summary>The id that all records carry; 0 until one has been read.</summary>
    public long StoreId { get; set; }

    public BatchBuffer Buffer { get; } = new();

    /// <summary>How many of the stored bytes are zeros that follow a record.</summary>
    public long Padding { get; set; }

    private static ReadOnlySpan<byte> Magic => [0xD2, (byte)'A', (byte)'F', (byte)'T'];

    /// <summary>Begins a record, whose body the caller adds to the buffer. Returns the record's offset.</summary>
    public int Begin()
    {
        Buffer.Reserve(HeaderSize);
        return Buffer.Written.Length - HeaderSize;
    }

    /// <summary>Puts zeros before the next record. Every release skips them, as it skips a torn append.</summary>
    public void Pad(int length)
    {
        Buffer.Reserve(length).Clear();
        Padding += length;
    }

    public void End(int offset, bool hasSnapshot)
    {
        Span<byte> record = Buffer.Written[offset..];
        new ByteWriter(record).Put(Magic).Put(Version).Put((byte)(hasSnapshot ? 1 : 0)).Put(StoreId).Put(++_number)
            .Put(record.Length - HeaderSize).Put(HeaderChecksum(record));
        int checksum = (int)Crc32C.Of(record[HeaderSize..]);
        new ByteWriter(Buffer.Reserve(TrailerSize)).Put(checksum).Put(EndMark).End();
    }

    /// <summary>Reads the next intact record after <paramref name="end"/>, and advances that offset.</summary>
    public bool TryRead(ReadOnlySpan<byte> stored, ref int end, out ReadOnlySpan<byte> body, out bool hasSnapshot)
    {
        body = default;
        hasSnapshot = false;
        int lastMagic = -FirstRecordSize;
        int zeros = StoreId == 0 ? 0 : stored.Length - end - stored[end..].TrimStart((byte)0).Length;
        Padding += zeros;
        for (int at = end + zeros; at < stored.Length; at++)
        {
            ReadOnlySpan<byte> rest = stored[at..];
            hasSnapshot = rest.StartsWith(Magic) && rest[Magic.Length..] is [_, 1, ..];
            bool isReplacement = at == 0 && hasSnapshot;
            if (HasHeader(rest) && TryAccept(rest, end, isAfterGap: at > end, isReplacement, out body))
            {
                end = at + HeaderSize + body.Length + TrailerSize;
                return true;
            }

            if (rest.StartsWith(Magic))
                lastMagic = at;

            // A replacement is atomic. Only torn first records and unwritten zeros can precede the first record, and
            // searching further without a store id could find a record within a command.
            bool mayBeTornFirst = at - lastMagic < FirstRecordSize || rest[0] == 0 || Magic.Contains(rest[0]);
            bool isForeign = StoreId == 0 && !mayBeTornFirst;
            if (isReplacement || isForeign)
                throw Damaged(end);
        }

        return false;
    }

    private bool TryAccept(
        ReadOnlySpan<byte> record, int end, bool isAfterGap, bool isReplacement, out ReadOnlySpan<byte> body)
    {
        body = default;
        ByteReader header = new(record, Magic.Length + 2);
        long storeId = header.Long();
        long number = header.Long();
        int length = header.Int();
        bool isOwnAndNew = (StoreId == 0 || storeId == StoreId) && number > _number;
        if (isAfterGap && !isOwnAndNew)
            return false; // a command in the torn record contains stored bytes

        if (record[Magic.Length] != Version)
            throw new InvalidDataException("The stored bytes have the format of a later release of Raft.Core.");
        if (!isOwnAndNew || (number != _number + 1 && !isReplacement))
            throw Damaged(end);
        if (length < 0 || length > record.Length - HeaderSize - TrailerSize)
            return false;

        body = record.Slice(HeaderSize, length);
        ByteReader trailer = new(record, HeaderSize + length);
        if (trailer.Int() != (int)Crc32C.Of(body) || trailer.Byte() != EndMark)
            return false;

        StoreId = storeId;
        _number = number;
        return true;
    }

    private static bool HasHeader(ReadOnlySpan<byte> bytes) => bytes.Length >= HeaderSize && bytes.StartsWith(Magic)
        && new ByteReader(bytes, HeaderSize - sizeof(int)).Int() == HeaderChecksum(bytes);

    private static int HeaderChecksum(ReadOnlySpan<byte> bytes) => (int)Crc32C.Of(bytes[..(HeaderSize - sizeof(int))]);

    private static InvalidDataException Damaged(int offset) => new(
        $"The stored bytes are damaged at offset {offset}. The host must pass back all that it has persisted, in "
        + "order, and replace it only atomically. If the disk is at fault, add a new node, and remove this member.");
}
