using System.Buffers.Text;

namespace Redis.Server.Engine.Formats;

/// <summary>Writes the parts of an RDB file other than values, and names this server's auxiliary fields.</summary>
internal static class RdbFile
{
    /// <summary>
    /// Marks a file as written by this server, so that the loader preserves the encoding of each value and the order of
    /// its elements.
    /// </summary>
    public static ReadOnlySpan<byte> FormatField => "raft-format"u8;

    /// <summary>
    /// Lets the loader restore the order of the keyspace. It lists the keys that were saved out of that order, as pairs
    /// of (position in the file, index in the keyspace), each 4 bytes, little-endian.
    /// </summary>
    public static ReadOnlySpan<byte> OrderField => "raft-order"u8;

    /// <summary>The field expiry times of the hash that follows (<see cref="Rdb.HashFieldExpiries"/>).</summary>
    public static ReadOnlySpan<byte> FieldExpiriesField => "raft-field-times"u8;

    /// <summary>
    /// The consumers' active times for the stream that follows (<see cref="Rdb.ConsumerActiveTimes"/>).
    /// </summary>
    public static ReadOnlySpan<byte> ActiveTimesField => "raft-active-times"u8;

    /// <summary>Additional state of the stream that follows (<see cref="Values.StreamSupplement"/>).</summary>
    public static ReadOnlySpan<byte> StreamSupplementField => "raft-stream-supplement"u8;

    /// <summary>
    /// Makes the loader reverse its default choice between a listpack and a hash table for the next set
    /// (<see cref="Rdb.SetEncodingField"/>).
    /// </summary>
    public static ReadOnlySpan<byte> SetEncodingFieldName => "raft-set-form"u8;

    /// <summary>
    /// The <see cref="Values.QuickList.Fill"/> of the next list, in decimal, if it differs from the snapshot's options.
    /// A list keeps the list-max-listpack-size with which it was created.
    /// </summary>
    public static ReadOnlySpan<byte> ListFillField => "raft-list-fill"u8;

    /// <summary>
    /// A deliberately invalid value of <see cref="OrderField"/>, which makes release 0.1.0 reject the file. That
    /// release does not know <see cref="FieldExpiriesField"/>, and would otherwise load hashes whose fields never
    /// expire.
    /// </summary>
    public static ReadOnlySpan<byte> OldVersionRejectionMarker => [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF];

    public static ReadOnlySpan<byte> UsedMemoryField => "used-mem"u8;

    /// <summary>Writes the start of a file, up to its first key.</summary>
    public static void WriteHeader(RdbOutput output, RdbExtras extras, long time, long usedMemory)
    {
        output.Raw("REDIS0010"u8);
        WriteField(output, "redis-ver"u8, System.Text.Encoding.ASCII.GetBytes(RedisVersion.Text));
        WriteField(output, "redis-bits"u8, "64"u8);
        WriteField(output, "ctime"u8, time / 1000);
        WriteField(output, UsedMemoryField, usedMemory);
        WriteField(output, "aof-base"u8, "0"u8);
        WriteField(output, FormatField, "1"u8);
        WriteExtras(output, extras);
    }

    /// <summary>
    /// Writes the start of a file with only the given fields, such as those copied from another file.
    /// </summary>
    public static void WriteHeader(RdbOutput output, RdbExtras extras)
    {
        output.Raw("REDIS0010"u8);
        WriteExtras(output, extras);
    }

    private static void WriteExtras(RdbOutput output, RdbExtras extras)
    {
        foreach ((byte[] name, byte[] value) in extras)
            WriteField(output, name, value);
        foreach (byte[] library in extras.Functions)
        {
            output.Byte((byte)RdbOpcode.Function2);
            output.String(library);
        }
    }

    /// <summary>Writes SELECTDB, which selects the database of the keys that follow.</summary>
    public static void WriteDatabase(RdbOutput output, int number)
    {
        output.Byte((byte)RdbOpcode.SelectDb);
        output.Length((ulong)number);
    }

    /// <summary>Writes RESIZEDB: the number of keys, and of keys with an expiry.</summary>
    public static void WriteSize(RdbOutput output, int keys, int expiring)
    {
        output.Byte((byte)RdbOpcode.ResizeDb);
        output.Length((ulong)keys);
        output.Length((ulong)expiring);
    }

    /// <summary>Writes what precedes a value: its expiry (-1 for none), type and key.</summary>
    public static void WriteKey(RdbOutput output, ReadOnlySpan<byte> key, RdbType type, long expiry)
    {
        if (expiry >= 0)
        {
            output.Byte((byte)RdbOpcode.ExpireTimeMs);
            output.Int64LittleEndian(expiry);
        }

        output.Byte((byte)type);
        output.String(key);
    }

    public static void WriteField(RdbOutput output, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        output.Byte((byte)RdbOpcode.Aux);
        output.String(name);
        output.String(value);
    }

    /// <summary>Writes an auxiliary field without compression, for content that is mostly random.</summary>
    public static void WriteUncompressedField(RdbOutput output, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        output.Byte((byte)RdbOpcode.Aux);
        output.String(name);
        output.RawString(value);
    }

    public static void WriteField(RdbOutput output, ReadOnlySpan<byte> name, long value)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxIntegerLength];
        Utf8Formatter.TryFormat(value, digits, out int length);
        WriteField(output, name, digits[..length]);
    }

    /// <summary>
    /// Searches a file's bytes for the name of an auxiliary field. A key or value that contains the name gives a false
    /// positive.
    /// </summary>
    public static bool ContainsFieldName(Stream snapshot, ReadOnlySpan<byte> name)
    {
        byte[] buffer = new byte[256 * 1024];
        int kept = 0;
        snapshot.Position = 0;
        while (snapshot.Read(buffer, kept, buffer.Length - kept) is > 0 and int count)
        {
            Span<byte> read = buffer.AsSpan(0, kept + count);
            if (read.IndexOf(name) >= 0)
                return true;

            // Keep the end of the buffer, because the name may span two reads.
            kept = Math.Min(read.Length, name.Length - 1);
            read[^kept..].CopyTo(buffer);
        }

        return false;
    }
}
