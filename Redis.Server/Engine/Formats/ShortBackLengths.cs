using System.Buffers.Binary;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Converts the listpacks of Redis 8.8.0 to 8.8.4 and 8.10.0 to 8.10.3. For three sizes of an entry, these releases
/// write a back length that is one byte shorter than that of all others (redis#16078).
/// </summary>
internal static class ShortBackLengths
{
    private const int SmallestSize = 16383;

    // These sizes have all bits set. The usual form begins with a zero, and the short form with this byte.
    private const byte FirstByte = 0x7F;

    /// <summary>Returns a listpack with the usual back lengths. It does not validate, and keeps any damage.</summary>
    public static byte[] Widen(byte[] pack)
    {
        if (pack.Length <= SmallestSize || FindAll(pack) is not { Count: > 0 } positions)
            return pack;

        byte[] widened = new byte[pack.Length + positions.Count];
        int from = 0, to = 0;
        foreach (int position in positions)
        {
            pack.AsSpan(from..position).CopyTo(widened.AsSpan(to));
            to += position - from;
            widened[to++] = 0;
            widened[to++] = 0xFF;
            from = position + 1;
        }

        pack.AsSpan(from).CopyTo(widened.AsSpan(to));
        int declaredSize = BinaryPrimitives.ReadInt32LittleEndian(pack);
        BinaryPrimitives.WriteInt32LittleEndian(widened, unchecked(declaredSize + positions.Count));
        return widened;
    }

    private static List<int> FindAll(byte[] pack)
    {
        List<int> positions = [];
        int position = ListPack.HeaderSize;
        while (pack.Length - position > SmallestSize)
        {
            int size = ListPackCodec.SizeAt(pack.AsSpan(position));
            if (size <= 0 || size >= pack.Length - position)
                break;

            position += size;
            bool isShort = size is SmallestSize or 2097151 or 268435455 && pack[position] == FirstByte;
            if (isShort)
                positions.Add(position);

            position += ListPackCodec.BackLengthSize(size) - (isShort ? 1 : 0);
        }

        return positions;
    }
}
