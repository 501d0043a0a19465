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

internal ref partial struct ByteReader
{
    public short Short() => BinaryPrimitives.ReadInt16LittleEndian(Take(sizeof(short)));

    public EntryPosition Position() => new(Long(), Long());

    public byte[] Word() => Take(Int()).ToArray();

    public List<byte[]> Words()
    {
        List<byte[]> words = [];
        for (int left = Count(sizeof(int)); left > 0; left--)
            words.Add(Word());

        return words;
    }
}

internal readonly ref partial struct ByteWriter
{
    public ByteWriter Put(EntryPosition position) => Put(position.Term).Put(position.Index);
}
