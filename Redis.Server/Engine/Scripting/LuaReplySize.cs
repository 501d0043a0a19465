using System.Buffers.Text;
using System.Collections;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Scripting;

/// <summary>Estimates from below the memory of the values that <see cref="ReplyToLua"/> makes of a reply.</summary>
internal static class LuaReplySize
{
    /// <summary>No reply needs more for one of its bytes, not even with doubles, which become tables.</summary>
    public const int MaxBytesPerByte = 24;

    private const int TableBytes = 56;
    private const int SlotBytes = 16;
    private const int NodeBytes = 24;
    private const int StringBytes = 25; // the header and the terminating zero

    // Lua keeps a string up to this length only once. It also takes a place in the table of such strings, and the
    // owner of its block counts, because the leader judges these strings by the size of the heap.
    private const int MaxShortLength = 40;
    private const int ShortStringBytes = StringBytes + 16;

    /// <summary>Returns the bytes, and the number of bulk strings.</summary>
    public static (long Bytes, long Strings) Measure(ReadOnlySpan<byte> reply)
    {
        // The hashes of the short strings. A collision only lowers the estimate, on all nodes alike.
        BitArray seen = new((int)Math.Min(4L * reply.Length, int.MaxValue));
        long bytes = 0;
        long strings = 0;
        while (!reply.IsEmpty)
        {
            char kind = (char)reply[0];
            int end = reply.IndexOf((byte)'\r');
            int count = Utf8Parser.TryParse(reply[1..end], out int number, out _) ? number : -1;
            reply = reply[(end + 2)..];
            if (kind == '$' && count >= 0)
            {
                strings++;
                bytes += SizeOf(reply[..count], seen);
                reply = reply[(count + 2)..];
            }

            bytes += kind switch
            {
                '*' when count >= 0 => TableBytes + ((long)count * SlotBytes),
                '~' => TableBytes + ((long)count * NodeBytes),
                ',' => TableBytes + NodeBytes,
                _ => 0,
            };
        }

        return (bytes, strings);
    }

    private static long SizeOf(ReadOnlySpan<byte> text, BitArray seen)
    {
        if (text.Length > MaxShortLength)
            return StringBytes + (long)text.Length;

        int bit = (int)(SipHash.Hash(text) % (ulong)seen.Length);
        bool isNew = !seen[bit];
        seen[bit] = true;
        return isNew ? ShortStringBytes + text.Length : 0;
    }
}
