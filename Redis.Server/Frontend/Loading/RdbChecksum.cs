using System.Buffers.Binary;
using System.IO.Hashing;

namespace Redis.Server.Frontend.Loading;

/// <summary>The CRC-64 that ends an RDB file.</summary>
internal static class RdbChecksum
{
    public const int Length = 8;

    /// <summary>Reads the stored checksum, and rewinds the file.</summary>
    public static ulong Read(Stream file)
    {
        Span<byte> footer = stackalloc byte[Length];
        if (file.Length < Length)
            throw new EndOfStreamException("It is too short to be an RDB file");

        file.Position = file.Length - Length;
        file.ReadExactly(footer);
        file.Position = 0;
        return BinaryPrimitives.ReadUInt64LittleEndian(footer);
    }

    /// <summary>Whether the file has the checksum that it ends with; null if it has none (rdbchecksum no).</summary>
    public static bool? Matches(Stream file)
    {
        if (file.Length < Length)
            return false;

        ulong stored = Read(file);
        return stored == 0 ? null : Compute(file) == stored;
    }

    public static ulong Compute(Stream file)
    {
        byte[] buffer = new byte[256 * 1024];
        Crc64 checksum = new(RdbFormat.Crc);
        for (long left = file.Length - Length; left > 0; left -= buffer.Length)
        {
            Span<byte> chunk = buffer.AsSpan(0, (int)Math.Min(left, buffer.Length));
            file.ReadExactly(chunk);
            checksum.Append(chunk);
        }

        return checksum.GetCurrentHashAsUInt64();
    }
}
