using System.Buffers;
using System.Buffers.Binary;

namespace Redis.Server.Data;

/// <summary>
/// When the fields of hashes expire, as a snapshot says it: in auxiliary fields before the key, time (8 bytes, little
/// endian), length of the name (4), name. Redis 7.0, in which fields do not expire, passes over them and loads the
/// hash.
/// </summary>
internal sealed class FieldTimes
{
    private const int HeaderLength = 12;

    // A large table becomes several auxiliary fields.
    private const int LongestPart = 64 * 1024;

    private readonly ArrayBufferWriter<byte> _part = new();
    private readonly List<(byte[] Name, long Time)> _read = [];

    /// <summary>Whether a file has any, or perhaps a value that looks so: this is a search for their name.</summary>
    public static bool AreIn(Stream snapshot) => RdbFile.Mentions(snapshot, RdbFile.FieldTimesField);

    /// <summary>Writes them before their hash.</summary>
    public void Write(ExpiryTable times, RdbOutput output)
    {
        for (int i = 0; i < times.Count; i++)
        {
            ReadOnlySpan<byte> name = times.NameAt(i);
            Span<byte> header = _part.GetSpan(HeaderLength);
            BinaryPrimitives.WriteInt64LittleEndian(header, times.TimeAt(i));
            BinaryPrimitives.WriteInt32LittleEndian(header[8..], name.Length);
            _part.Advance(HeaderLength);
            _part.Write(name);
            if (_part.WrittenCount >= LongestPart || i == times.Count - 1)
            {
                RdbFile.WriteField(output, RdbFile.FieldTimesField, _part.WrittenSpan);
                _part.ResetWrittenCount();
            }
        }
    }

    /// <summary>Keeps what such a field says for the hash that follows.</summary>
    public void Read(ReadOnlySpan<byte> part)
    {
        while (part.Length >= HeaderLength && BinaryPrimitives.ReadInt32LittleEndian(part[8..]) is >= 0 and int length
            && length <= part.Length - HeaderLength)
        {
            _read.Add((part.Slice(HeaderLength, length).ToArray(), BinaryPrimitives.ReadInt64LittleEndian(part)));
            part = part[(HeaderLength + length)..];
        }

        if (!part.IsEmpty)
            throw new RdbFormatException("The times of a hash's fields are damaged");
    }

    /// <summary>Gives the value that was read what was kept for it.</summary>
    public void GiveTo(in RedisValue value)
    {
        if (_read.Count == 0)
            return;
        HashValue hash = value.Object as HashValue
            ?? throw new RdbFormatException("The times of a hash's fields stand before another value");
        foreach ((byte[] name, long time) in _read)
            hash.SetExpiry(name, time);
        _read.Clear();
    }
}
