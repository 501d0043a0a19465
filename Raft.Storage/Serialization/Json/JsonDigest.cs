using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Hashes a state's JSON, so that replicas can compare their states. Dictionaries and sets enumerate in a different
/// order after a restore or in another process, and JSON cannot tell a set from a list. The digest therefore ignores
/// the order of properties and of array elements: it adds up their hashes.
/// </summary>
internal static class JsonDigest
{
    public static void Write(ReadOnlySpan<byte> json, Stream destination) => Write(Of(json), destination);

    public static void Write(UInt128 digest, Stream destination)
    {
        Span<byte> bytes = stackalloc byte[16];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, digest);
        destination.Write(bytes);
    }

    public static UInt128 Of(ReadOnlySpan<byte> json)
    {
        // "name" is the hash of the current property name, or 0 if there is none. "sum" adds up the hashes of the
        // members of the current object or array. Both are pushed when a nested object or array begins, and popped when
        // it ends.
        Stack<(UInt128 Name, UInt128 Sum)> open = new();
        (UInt128 name, UInt128 sum) = (0, 0);
        Utf8JsonReader reader = new(json, new JsonReaderOptions { MaxDepth = int.MaxValue });
        while (reader.Read())
        {
            switch (reader.TokenType)
            {
                case JsonTokenType.PropertyName:
                    name = Hash(reader.ValueSpan);
                    break;
                case JsonTokenType.StartObject or JsonTokenType.StartArray:
                    open.Push((name, sum));
                    (name, sum) = (0, 0);
                    break;
                case JsonTokenType.EndObject or JsonTokenType.EndArray:
                    (UInt128 ownName, UInt128 parentSum) = open.Pop();
                    (name, sum) = (0, parentSum + Member(ownName, reader.TokenType, sum));
                    break;
                default:
                    (name, sum) = (0, sum + Member(name, reader.TokenType, Hash(reader.ValueSpan)));
                    break;
            }
        }

        return sum;
    }

    /// <summary>
    /// Hashes one property or array element: 16 bytes of name hash, 16 of value hash, and the token type.
    /// </summary>
    private static UInt128 Member(UInt128 name, JsonTokenType type, UInt128 value)
    {
        Span<byte> bytes = stackalloc byte[33];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, name);
        BinaryPrimitives.WriteUInt128LittleEndian(bytes[16..], value);
        bytes[32] = (byte)type;
        return Hash(bytes);
    }

    private static UInt128 Hash(ReadOnlySpan<byte> bytes)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        SHA256.HashData(bytes, hash);
        return BinaryPrimitives.ReadUInt128LittleEndian(hash);
    }
}
