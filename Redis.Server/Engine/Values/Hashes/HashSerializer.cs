using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>Serializes hashes: in RDB format, as HSET commands, and into a Redis-compatible content digest.</summary>
/// <remarks>A flat hash is stored as a listpack, but serialized as a table.</remarks>
internal sealed class HashSerializer : ValueSerializer<HashValue>
{
    public static HashSerializer Instance { get; } = new();

    public override ReadOnlySpan<byte> Name => "hash"u8;

    protected override RdbType TypeOf(HashValue value, RdbDialect dialect) =>
        dialect.HasFieldExpiries && value.Expiry is not null ? RdbType.HashMetadata
        : value.Packed != null ? RdbType.HashListPack
        : RdbType.Hash;

    /// <summary>
    /// Returns null if the hash is already written in full: it is flat or a listpack, with no expiries to write.
    /// Otherwise returns an enumeration that writes one field per step. The hash must not change meanwhile, so a
    /// snapshot passes a frozen (copy-on-write) copy.
    /// </summary>
    protected override IEnumerable<bool>? Write(HashValue value, RdbDialect dialect, RdbOutput output)
    {
        FieldExpiries? times = dialect.HasFieldExpiries ? value.Expiry : null;
        if (times is not null)
        {
            output.Int64LittleEndian(times.Earliest);
        }
        else if (value.Packed is { } pack)
        {
            output.String(pack.Bytes);
            return null;
        }

        output.Length((ulong)value.Count);
        return times is null && value.TryWriteFlat(output) ? null : WriteFields(value, times, output);
    }

    /// <summary>
    /// Returns an enumeration whose steps write HSET commands that recreate the hash. It reads a frozen copy, so
    /// clients may change the hash between steps. Here null means that nothing is written: a listpack or a hash with
    /// field expiries must be sent in another way.
    /// </summary>
    protected override IEnumerable<bool>? Rebuild(HashValue value, byte[] key, RespWriter output)
    {
        if (value is not { Packed: null, Expiry: null })
            return null;

        HashValue hash = (HashValue)value.Freeze();
        return ValueCommands.WriteMembers(key, "HSET", hash.Count, argumentsPerMember: 2, next =>
        {
            HashField field = hash.FieldAt(next);
            output.BulkString(field.Name);
            output.BulkString(field.Value);
            hash.MarkRead(next + 1); // a frozen copy may now drop the fields so far
        }, output);
    }

    protected override void Digest(HashValue value, RedisDigest digest)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        // 4 is Redis's type number for a hash (OBJ_HASH).
        digest.Append(4);

        // With long.MinValue as the current time, expired fields are included.
        for (HashCursor cursor = value.EnumerateFields(long.MinValue); cursor.MoveNext();)
        {
            // The order of calls matters for Append, but not for Add.
            RedisDigest pair = new();
            ReadOnlySpan<byte> field = cursor.Field.AsText(scratch);
            pair.Append(field);
            bool expires = value.Expiry?.TimeOf(field) >= 0; // before the value overwrites the field in scratch
            pair.Append(cursor.Value.AsText(scratch));
            if (expires)
                pair.Add("!!hexpire!!"u8);

            digest.Add(pair);
        }
    }

    private static IEnumerable<bool> WriteFields(HashValue hash, FieldExpiries? times, RdbOutput output)
    {
        for (int next = 0; next < hash.Count; next++)
        {
            WriteField(hash.FieldAt(next), times, output);
            hash.MarkRead(next + 1); // a frozen copy may now drop the fields so far
            yield return true;
        }
    }

    private static void WriteField(HashField field, FieldExpiries? times, RdbOutput output)
    {
        if (times is not null)
        {
            Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
            long time = times.TimeOf(field.Name.AsText(scratch));

            // RDB stores 0 for no expiry, and otherwise the offset from the hash's earliest expiry, plus 1.
            output.Length(time < 0 ? 0 : (ulong)(time - times.Earliest + 1));
        }

        output.Element(field.Name);
        output.Element(field.Value);
    }
}
