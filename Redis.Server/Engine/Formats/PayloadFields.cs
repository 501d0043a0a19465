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

    /// <summary>Writes a 4-byte length and the bytes.</summary>
    public ByteBuilder PutWord(ReadOnlySpan<byte> word) => Put(word.Length).PutRaw(word);

    public ByteBuilder PutWords(IReadOnlyCollection<byte[]> words) =>
        words.Aggregate(Put(words.Count), static (builder, word) => builder.PutWord(word));
}

/// <summary>Reads and writes the fields that only the engine's formats have.</summary>
internal static class PayloadFields
{
    public static short Short(this ref ByteReader reader) =>
        BinaryPrimitives.ReadInt16LittleEndian(reader.Take(sizeof(short)));

    public static EntryPosition Position(this ref ByteReader reader) => new(reader.Long(), reader.Long());

    public static byte[] Word(this ref ByteReader reader) => reader.Take(reader.Int()).ToArray();

    public static List<byte[]> Words(this ref ByteReader reader)
    {
        List<byte[]> words = [];
        for (int left = reader.Count(sizeof(int)); left > 0; left--)
            words.Add(reader.Word());

        return words;
    }

    public static ByteWriter Put(this ByteWriter writer, EntryPosition position) =>
        writer.Put(position.Term).Put(position.Index);
}
