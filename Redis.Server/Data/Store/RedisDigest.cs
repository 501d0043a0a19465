using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>
/// The digest of DEBUG DIGEST and DIGEST-VALUE, the same as a Redis that holds the same data: 20 bytes, into which
/// SHA-1 hashes go. It tells whether something expires, not when, and nothing of consumer groups; <see cref="Digest"/>
/// does.
/// </summary>
[SuppressMessage("Security", "CA5350", Justification = "Redis digests data by SHA-1.")]
internal sealed class RedisDigest
{
    private const int Size = SHA1.HashSizeInBytes;

    private readonly byte[] _bytes = new byte[Size];

    /// <summary>Of all databases.</summary>
    public static RedisDigest Of(Databases databases)
    {
        RedisDigest all = new();
        foreach (Keyspace keyspace in databases.Used)
        {
            if (keyspace.Count > 0)
                all.Append(keyspace.Number);

            for (int i = 0; i < keyspace.Count; i++)
            {
                RedisDigest one = new();
                one.Append(keyspace.KeyAt(i));
                one.Append(keyspace.ValueAt(i), keyspace.ExpiryAt(i) >= 0);
                all.Add(one);
            }
        }

        return all;
    }

    /// <summary>Of one value; zeros where there is none.</summary>
    public static RedisDigest Of(Keyspace keyspace, ReadOnlySpan<byte> key)
    {
        RedisDigest digest = new();
        RedisValue value = keyspace.Peek(key);
        if (!value.IsNone)
            digest.Append(value, keyspace.ExpiryOf(key) >= 0);

        return digest;
    }

    public override string ToString() => Convert.ToHexStringLower(_bytes);

    /// <summary>A type or the number of a database.</summary>
    public void Append(int number)
    {
        Span<byte> bytes = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(bytes, number);
        Append(bytes);
    }

    /// <summary>Goes in behind what is there: the order counts.</summary>
    public void Append(ReadOnlySpan<byte> part)
    {
        Add(part);
        SHA1.HashData(_bytes, _bytes);
    }

    /// <summary>Goes in beside what is there, in any order.</summary>
    public void Add(ReadOnlySpan<byte> part)
    {
        Span<byte> hash = stackalloc byte[Size];
        SHA1.HashData(part, hash);
        for (int i = 0; i < Size; i++)
            _bytes[i] ^= hash[i];
    }

    /// <inheritdoc cref="Add(ReadOnlySpan{byte})"/>
    public void Add(RedisDigest part) => Add(part._bytes);

    private void Append(in RedisValue value, bool expires)
    {
        if (value.Object is { } collection)
        {
            collection.Forms.AddTo(collection, this);
        }
        else
        {
            Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
            Append(0);
            Append(value.AsSpan(scratch));
        }

        if (expires)
            Add("!!expire!!"u8);
    }
}
