using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text.Json;

namespace Raft.Storage;

/// <summary>
/// A digest of JSON that ignores the order of properties and of array elements. Dictionaries and sets enumerate in
/// another order after a restore, or in another process, and in JSON a set cannot be told from a list.
/// </summary>
internal static class JsonDigest
{
    public static void Write(ReadOnlySpan<byte> json, Stream destination)
    {
        // For each open object or array: the name that it has in its parent, and the sum of its members' digests.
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

        Span<byte> bytes = stackalloc byte[16];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, sum);
        destination.Write(bytes);
    }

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
