using System.Buffers;
using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Redis.Server.Engine.Legacy;

/// <summary>
/// The id by which release 0.2.0 recognized a duplicate XADD IDMPAUTO. Streams may still hold such ids, and old logs
/// must replay with them. It is the sum of a hash of each field-value pair, so the order of the pairs does not matter.
/// </summary>
internal static class LegacyProducerId
{
    public static byte[] Of(CommandArgs pairs)
    {
        UInt128 sum = 0;
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        for (int i = 0; i < pairs.Count; i += 2)
        {
            int length = sizeof(int) + pairs[i].Length + pairs[i + 1].Length;
            byte[] pair = ArrayPool<byte>.Shared.Rent(length);
            BinaryPrimitives.WriteInt32LittleEndian(pair, pairs[i].Length);
            pairs[i].CopyTo(pair.AsSpan(sizeof(int)));
            pairs[i + 1].CopyTo(pair.AsSpan(sizeof(int) + pairs[i].Length));
            SHA256.HashData(pair.AsSpan(0, length), hash);
            ArrayPool<byte>.Shared.Return(pair);
            sum += BinaryPrimitives.ReadUInt128LittleEndian(hash);
        }

        byte[] id = new byte[2 * sizeof(ulong)];
        BinaryPrimitives.WriteUInt128LittleEndian(id, sum);
        return id;
    }
}
