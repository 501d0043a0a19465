using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;

namespace Redis.Server.Engine.Formats;

/// <summary>Writes fields for <see cref="ByteReader"/> when their total length is not known in advance.</summary>
internal sealed class ByteBuilder
{
    private readonly ArrayBufferWriter<byte> _bytes = new();

    public byte[] ToArray() => _bytes.WrittenSpan.ToArray();

    public ByteBuilder Put<T>(T value)
        where T : IBinaryInteger<T>
    {
        _ = value.TryWriteLittleEndian(_bytes.GetSpan(value.GetByteCount()), out int length);
        _bytes.Advance(length);
        return this;
    }

    public ByteBuilder PutFlag(bool value) => Put(value ? (byte)1 : (byte)0);

    public ByteBuilder PutRaw(ReadOnlySpan<byte> bytes)
    {
        _bytes.Write(bytes);
        return this;
    }

    /// <summary>Writes a "word": a 4-byte length, and then the bytes.</summary>
    public ByteBuilder PutWord(ReadOnlySpan<byte> word) => Put(word.Length).PutRaw(word);

    /// <summary>Writes a 4-byte count, and then each word.</summary>
    public ByteBuilder PutWords(IReadOnlyCollection<byte[]> words) =>
        words.Aggregate(Put(words.Count), static (builder, word) => builder.PutWord(word));
}

/// <summary>
/// Extends ByteReader and ByteWriter with the field types of the engine's log entries and snapshots. A "word" is a byte
/// string of any size, preceded by its 4-byte length. Integers are little-endian.
/// </summary>
internal static class PayloadFields
{
    public static short Short(this ref ByteReader reader) =>
        BinaryPrimitives.ReadInt16LittleEndian(reader.Take(sizeof(short)));

    public static EntryPosition Position(this ref ByteReader reader) => new(reader.Long(), reader.Long());

    public static byte[] Word(this ref ByteReader reader) => reader.Take(reader.Int()).ToArray();

    public static List<byte[]> Words(this ref ByteReader reader)
    {
        List<byte[]> words = [];

        // Count rejects a number that the remaining bytes cannot hold, given the minimum size of a word.
        for (int left = reader.Count(sizeof(int)); left > 0; left--)
            words.Add(reader.Word());

        return words;
    }

    public static ByteWriter Put(this ByteWriter writer, EntryPosition position) =>
        writer.Put(position.Term).Put(position.Index);
}
