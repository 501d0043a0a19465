using System.Buffers;
using System.Buffers.Binary;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Writes and reads the expiry times of hash fields in an RDB file. They are stored in auxiliary (AUX) fields that
/// precede the hash's key. Layout for each hash field: time (8 bytes, little-endian), name length (4 bytes), name.
/// Redis 7.0, which has no field expiry, ignores the auxiliary fields and still loads the hash.
/// </summary>
internal sealed class HashFieldExpiries
{
    private const int NameLengthAt = 8;
    private const int HeaderLength = 12;

    // The times of a large hash are split into parts of about this size, one auxiliary field each.
    private const int MaxPartLength = 64 * 1024;

    private readonly ArrayBufferWriter<byte> _part = new();
    private readonly List<(byte[] Name, long Time)> _pending = [];

    /// <summary>
    /// Whether a snapshot may contain field expiry times. This is a byte search, so a key or value that contains the
    /// auxiliary field's name causes a false positive.
    /// </summary>
    public static bool MayOccurIn(Stream snapshot) => RdbFile.ContainsFieldName(snapshot, RdbFile.FieldExpiriesField);

    /// <summary>Writes the expiry times of a hash. Call it before writing the key.</summary>
    public void Write(FieldExpiries times, RdbOutput output)
    {
        for (int i = 0; i < times.Count; i++)
        {
            ReadOnlySpan<byte> name = times.NameAt(i);
            Span<byte> header = _part.GetSpan(HeaderLength);
            BinaryPrimitives.WriteInt64LittleEndian(header, times.TimeAt(i));
            BinaryPrimitives.WriteInt32LittleEndian(header[NameLengthAt..], name.Length);
            _part.Advance(HeaderLength);
            _part.Write(name);
            if (_part.WrittenCount >= MaxPartLength || i == times.Count - 1)
            {
                RdbFile.WriteField(output, RdbFile.FieldExpiriesField, _part.WrittenSpan);
                _part.ResetWrittenCount();
            }
        }
    }

    /// <summary>Parses one auxiliary field and holds its times until the next value has been read.</summary>
    public void Read(ReadOnlySpan<byte> part)
    {
        while (part.Length >= HeaderLength
            && BinaryPrimitives.ReadInt32LittleEndian(part[NameLengthAt..]) is >= 0 and int length
            && length <= part.Length - HeaderLength)
        {
            _pending.Add((part.Slice(HeaderLength, length).ToArray(), BinaryPrimitives.ReadInt64LittleEndian(part)));
            part = part[(HeaderLength + length)..];
        }

        if (!part.IsEmpty)
            throw new RdbFormatException("The times of a hash's fields are damaged");
    }

    /// <summary>Applies the pending times, if any, to the hash that was just read.</summary>
    public void ApplyTo(in RedisValue value)
    {
        if (_pending.Count == 0)
            return;
        HashValue hash = value.Object as HashValue
            ?? throw new RdbFormatException("The times of a hash's fields stand before another value");
        foreach ((byte[] name, long time) in _pending)
            hash.SetExpiry(name, time);
        _pending.Clear();
    }
}
