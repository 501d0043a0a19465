using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;

namespace Redis.Server.Engine.Values;

/// <summary>
/// The 20-byte SHA-1 digest of DEBUG DIGEST and DIGEST-VALUE, equal to that of a Redis with the same data. It includes
/// whether a key has an expiry, but omits the expiry time and consumer groups. This cluster's nodes compare their
/// states with <see cref="Digest"/> instead, which includes both.
/// </summary>
[SuppressMessage("Security", "CA5350", Justification = "Redis digests data by SHA-1.")]
internal sealed class RedisDigest
{
    private const int Size = SHA1.HashSizeInBytes;

    private readonly byte[] _bytes = new byte[Size];

    public override string ToString() => Convert.ToHexStringLower(_bytes);

    /// <summary>Mixes in a type or database number.</summary>
    public void Append(int number)
    {
        Span<byte> bytes = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(bytes, number);
        Append(bytes);
    }

    /// <summary>Mixes in bytes so that the order of calls matters.</summary>
    public void Append(ReadOnlySpan<byte> part)
    {
        Add(part);
        SHA1.HashData(_bytes, _bytes);
    }

    /// <summary>XORs in the hash of the bytes, so that the order of calls does not matter.</summary>
    public void Add(ReadOnlySpan<byte> part)
    {
        Span<byte> hash = stackalloc byte[Size];
        SHA1.HashData(part, hash);
        for (int i = 0; i < Size; i++)
            _bytes[i] ^= hash[i];
    }

    /// <inheritdoc cref="Add(ReadOnlySpan{byte})"/>
    public void Add(RedisDigest part) => Add(part._bytes);

    public void Append(in RedisValue value, bool expires)
    {
        if (value.Object is { } collection)
        {
            collection.Serializer.AddTo(collection, this);
        }
        else
        {
            Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];

            // Redis's type number for a string.
            Append(0);
            Append(value.AsSpan(scratch));
        }

        if (expires)
            Add("!!expire!!"u8);
    }
}
