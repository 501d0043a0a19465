using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

internal sealed class HashRdbReader(DataOptions options)
{
    // A length that exceeds every listpack limit. Passing it as a size forces the hash table encoding.
    private const int OversizedLength = int.MaxValue;

    private readonly ListPackReader _listPack = new();
    private readonly ZipListReader _zipList = new();
    private readonly ZipMapReader _zipMap = new();

    public HashValue Read(RdbInput input, RdbType type, RdbOrigin origin) => type switch
    {
        RdbType.Hash => ReadHash(input, origin),
        RdbType.HashListPack => ReadHashListPack(input, origin),
        RdbType.HashZipList => ReadPackedHash(input, _zipList, expires: false),
        RdbType.HashZipMap => ReadPackedHash(input, _zipMap, expires: false),
        RdbType.HashListPackExpiry => ReadPackedHash(input, _listPack, expires: true),
        RdbType.HashMetadata => ReadHashWithExpiry(input),
        _ => ReadValkeyHash(input),
    };

    /// <summary>Creates an empty hash: a hash table if the fields are too many for a listpack.</summary>
    private HashValue CreateHash(int count)
    {
        HashValue hash = new();
        if (count > options.HashMaxListpackEntries)
            hash.PrepareForInsert(OversizedLength, 0, options);
        return hash;
    }

    /// <summary>Reads a field and its value into the hash, and returns the field.</summary>
    private byte[] ReadField(RdbInput input, HashValue hash)
    {
        byte[] field = input.ReadString();
        return hash.Set(field, input.ReadString(), options)
            ? field
            : throw input.CorruptionError("A hash has a field twice");
    }

    private HashValue ReadHash(RdbInput input, RdbOrigin origin)
    {
        int count = input.ReadCount();
        // This server's snapshots use this RDB type only for hash tables, so force that encoding.
        HashValue hash = CreateHash(origin == RdbOrigin.Snapshot ? OversizedLength : count);
        for (int left = count; left > 0; left--)
            ReadField(input, hash);

        return hash;
    }

    private HashValue ReadHashListPack(RdbInput input, RdbOrigin origin)
    {
        byte[] bytes = input.ReadListPack();
        ListPack pack = input.LoadPack(bytes);
        if (pack.Count % 2 != 0)
            throw input.CorruptionError("A hash has a field without value");
        // Keep the listpack as it is if it comes from this server's snapshot, or from a Redis file and is small enough.
        // A client's RESTORE payload is always rebuilt, which checks it for duplicates.
        bool keepsListPack = origin == RdbOrigin.Snapshot
            || (origin == RdbOrigin.Redis && pack.Count / 2 <= options.HashMaxListpackEntries);
        return keepsListPack ? HashValue.FromPack(pack) : UnpackHash(input, bytes, _listPack, expires: false);
    }

    private HashValue ReadPackedHash(RdbInput input, PackedReader reader, bool expires)
    {
        // Skip the earliest expiry, which precedes the listpack. Each field carries its own.
        if (expires)
            _ = input.ReadInt64LittleEndian();
        return UnpackHash(input, reader is ListPackReader ? input.ReadListPack() : input.ReadString(), reader, expires);
    }

    /// <summary>
    /// Builds a hash field by field. If <paramref name="expires"/> is true, each field is followed by its expiry, or 0
    /// for none.
    /// </summary>
    private HashValue UnpackHash(RdbInput input, byte[] bytes, PackedReader reader, bool expires)
    {
        HashValue hash = new();
        reader.Reset(bytes);
        // As in Redis, long values force a hash table only when the input is a zipmap, because zipmaps were written
        // without a limit on value length.
        DataOptions limits = reader is ZipMapReader ? options : new DataOptions
        {
            HashMaxListpackEntries = options.HashMaxListpackEntries,
            HashMaxListpackValue = OversizedLength,
        };
        while (reader.TryNext(out ReadOnlySpan<byte> next))
        {
            input.ChargeElement();
            byte[] field = next.ToArray();
            if (!hash.Set(field, reader.Next(), limits))
                throw input.CorruptionError("A hash has a field twice");
            if (expires && Protocol.Numbers.TryParseInteger(reader.Next(), out long time) && time > 0)
                hash.SetExpiry(field, time);
        }

        return hash;
    }

    private HashValue ReadHashWithExpiry(RdbInput input)
    {
        long earliest = input.ReadInt64LittleEndian();
        int count = input.ReadCount();
        HashValue hash = CreateHash(count);
        for (int left = count; left > 0; left--)
        {
            // 0 means no expiry; otherwise this is the field's expiry minus the earliest one, plus 1.
            ulong expiryOffset = input.ReadLength();
            byte[] field = ReadField(input, hash);
            if (expiryOffset > 0)
                hash.SetExpiry(field, unchecked(earliest + (long)expiryOffset - 1));
        }

        return hash;
    }

    /// <summary>Reads Valkey's format, in which each field is followed by its expiry, negative for none.</summary>
    private HashValue ReadValkeyHash(RdbInput input)
    {
        int count = input.ReadCount();
        HashValue hash = CreateHash(count);
        for (int left = count; left > 0; left--)
        {
            byte[] field = ReadField(input, hash);
            if (input.ReadInt64LittleEndian() is >= 0 and long time)
                hash.SetExpiry(field, time);
        }

        return hash;
    }
}
