using System.Buffers.Binary;
using System.ComponentModel;
using System.Numerics;

namespace Raft.Storage;

/// <summary>CRC-32C (Castagnoli), as in iSCSI, hardware-accelerated where the processor supports it.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Crc32C
{
    /// <summary>Computes the checksum of the bytes.</summary>
    public static uint Of(ReadOnlySpan<byte> bytes) => Append(0, bytes);

    /// <summary>Extends the checksum <paramref name="crc"/> with <paramref name="bytes"/>.</summary>
    public static uint Append(uint crc, ReadOnlySpan<byte> bytes)
    {
        crc = ~crc;
        while (bytes.Length >= sizeof(ulong))
        {
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(bytes));
            bytes = bytes[sizeof(ulong)..];
        }

        foreach (byte b in bytes)
            crc = BitOperations.Crc32C(crc, b);

        return ~crc;
    }
}
