using System.Buffers.Text;
using System.Runtime.InteropServices;

namespace Benchmarks.BareLoop;

/// <summary>A minimal SET and GET on a hash table.</summary>
internal sealed class LoopStore
{
    private readonly Dictionary<ulong, byte[]> _values = new(1 << 18);

    /// <summary>
    /// Runs all complete requests and returns their length in bytes. Replies go to <paramref name="client"/>.
    /// </summary>
    public int Run(ReadOnlySpan<byte> requests, LoopConnection? client, out int writes, out int reads)
    {
        writes = reads = 0;
        int done = 0;
        while (TryRead(requests[done..], out int length, out bool isWrite, out ReadOnlySpan<byte> key,
            out ReadOnlySpan<byte> value))
        {
            done += length;
            ulong hash = HashOf(key);
            if (isWrite)
            {
                writes++;
                ref byte[]? place = ref CollectionsMarshal.GetValueRefOrAddDefault(_values, hash, out _);
                if (place?.Length != value.Length)
                    place = new byte[value.Length];
                value.CopyTo(place);
                client?.Reply("+OK\r\n"u8);
            }
            else
            {
                reads++;
                if (client is not null)
                    Answer(client, _values.GetValueOrDefault(hash));
            }
        }

        return done;
    }

    private static void Answer(LoopConnection client, byte[]? value)
    {
        if (value is null)
        {
            client.Reply("$-1\r\n"u8);
            return;
        }

        Span<byte> head = stackalloc byte[16];
        head[0] = (byte)'$';
        Utf8Formatter.TryFormat(value.Length, head[1..], out int digits);
        "\r\n"u8.CopyTo(head[(1 + digits)..]);
        client.Reply(head[..(digits + 3)]);
        client.Reply(value);
        client.Reply("\r\n"u8);
    }

    /// <summary>Parses an array of bulk strings: key and value for SET, only the key otherwise.</summary>
    private static bool TryRead(
        ReadOnlySpan<byte> from, out int length, out bool isWrite, out ReadOnlySpan<byte> key,
        out ReadOnlySpan<byte> value)
    {
        key = value = default;
        isWrite = false;
        length = 0;
        if (!TryReadNumber(from, ref length, out int words))
            return false;
        for (int i = 0; i < words; i++)
        {
            if (!TryReadNumber(from, ref length, out int size) || length + size + 2 > from.Length)
                return false;
            ReadOnlySpan<byte> word = from.Slice(length, size);
            length += size + 2;
            if (i == 0)
                isWrite = (word[0] | 0x20) == 's';
            else if (i == 1)
                key = word;
            else
                value = word;
        }

        return true;
    }

    /// <summary>Parses the number after '*' or '$', and its line ending.</summary>
    private static bool TryReadNumber(ReadOnlySpan<byte> from, ref int at, out int number)
    {
        number = 0;
        for (int i = at + 1; i + 1 < from.Length; i++)
        {
            if (from[i] == '\r')
            {
                at = i + 2;
                return true;
            }

            number = (number * 10) + from[i] - '0';
        }

        return false;
    }

    /// <summary>
    /// FNV-1a over eight-byte words, then a multiplication that mixes their last bytes into all bits.
    /// </summary>
    private static ulong HashOf(ReadOnlySpan<byte> key)
    {
        const ulong prime = 1099511628211;
        ulong hash = 14695981039346656037;
        for (; key.Length >= sizeof(ulong); key = key[sizeof(ulong)..])
            hash = (hash ^ MemoryMarshal.Read<ulong>(key)) * prime;
        foreach (byte one in key)
            hash = (hash ^ one) * prime;
        return (hash ^ (hash >> 33)) * 0xff51afd7ed558ccd;
    }
}
