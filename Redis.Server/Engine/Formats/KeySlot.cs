namespace Redis.Server.Engine.Formats;

/// <summary>Hash slots of Redis Cluster: CRC16 (XMODEM) of the key or of its hash tag, modulo 16384.</summary>
internal static class KeySlot
{
    public const int Count = 16384;

    private const int Polynomial = 0x1021;

    // Slicing-by-4: each of four bytes has its own table, so the lookups do not depend on each other.
    private const int Step = 4;

    private static readonly ushort[] Table = BuildTable();

    public static int Of(ReadOnlySpan<byte> key)
    {
        int open = key.IndexOf((byte)'{');
        if (open >= 0)
        {
            ReadOnlySpan<byte> afterBrace = key[(open + 1)..];
            int close = afterBrace.IndexOf((byte)'}');
            if (close > 0)
                key = afterBrace[..close];
        }

        ushort crc = 0;
        for (; key.Length >= Step; key = key[Step..])
        {
            crc = (ushort)(Table[(3 * 256) + (key[0] ^ (crc >> 8))] ^ Table[(2 * 256) + (key[1] ^ (byte)crc)]
                ^ Table[256 + key[2]] ^ Table[key[3]]);
        }

        foreach (byte b in key)
            crc = (ushort)((crc << 8) ^ Table[((crc >> 8) ^ b) & 0xFF]);

        return crc & (Count - 1);
    }

    private static ushort[] BuildTable()
    {
        ushort[] table = new ushort[Step * 256];
        for (int i = 0; i < 256; i++)
        {
            int crc = i << 8;
            for (int bit = 0; bit < 8; bit++)
                crc = (crc & 0x8000) != 0 ? (crc << 1) ^ Polynomial : crc << 1;

            table[i] = (ushort)crc;
        }

        // Each further table of 256 holds the CRCs of the previous table, advanced by one zero byte.
        for (int i = 256; i < table.Length; i++)
            table[i] = (ushort)((table[i - 256] << 8) ^ table[table[i - 256] >> 8]);

        return table;
    }
}
