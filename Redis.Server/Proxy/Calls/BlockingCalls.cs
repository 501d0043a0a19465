using System.Globalization;
using System.Text;

namespace Redis.Server.Proxy;

/// <summary>
/// Rewrites a blocked call for its next node. It gets only the rest of its timeout. An XREAD with the id $ would also
/// miss the entries that were added during the move, so the proxy reads the stream's end first, and resends that id.
/// </summary>
internal static class BlockingCalls
{
    public static bool MayBlock(CommandRow row, CommandArgs args) => TimeoutIndex(row, args) > 0;

    /// <summary>The request with a shorter timeout, of at least a millisecond; null if it waits for ever.</summary>
    public static byte[]? WithLessTime(CommandRow row, CommandArgs args, long elapsed)
    {
        int index = TimeoutIndex(row, args);
        int unit = row.Name[0] == 'b' ? 1000 : 1; // the pops count in seconds
        NumberStyles style = unit == 1 ? NumberStyles.None : NumberStyles.Float;
        if (index >= args.Count || !decimal.TryParse(args[index], style, CultureInfo.InvariantCulture, out decimal time)
            || time is <= 0 or > uint.MaxValue)
        {
            return null;
        }

        decimal left = Math.Max(time * unit - elapsed, 1) / unit;
        List<byte[]> words = args.ToList();
        words[index] = Encoding.ASCII.GetBytes(left.ToString(CultureInfo.InvariantCulture));
        return Frames.Request(words);
    }

    /// <summary>Requests the last id of each stream whose id is $.</summary>
    public static void RequestEnds(CommandArgs args, CallQueue calls, ILink node)
    {
        int streams = StreamCount(args);
        for (int id = args.Count - streams; id < args.Count; id++)
        {
            if (args.Is(id, "$"u8))
            {
                node.SendArrayHeader(2);
                node.SendWords(ProxyProtocol.LastIdCommand);
                node.SendWord(args[id - streams]);
                calls.Expect(Purpose.StreamEnd);
            }
        }
    }

    /// <summary>Replaces the first $ by the id in a reply to <see cref="RequestEnds"/>.</summary>
    public static byte[] WithEnd(CommandArgs args, ReadOnlySpan<byte> reply)
    {
        List<byte[]> words = args.ToList();
        int id = words.FindIndex(args.Count - StreamCount(args), word => word is [(byte)'$']);
        words[id] = Frames.StringAt(reply).ToArray();
        return Frames.Request(words);
    }

    /// <summary>Returns 0 if the request has no timeout.</summary>
    private static int TimeoutIndex(CommandRow row, CommandArgs args)
    {
        if (row.Name is not ("xread" or "xreadgroup"))
            return row.Name is "blmpop" or "bzmpop" ? 1 : args.Count - 1;

        // A group or a consumer may be named like an option.
        for (int i = 1; i < args.Count && !args.Is(i, "streams"u8); i += args.Is(i, "group"u8) ? 3 : 1)
        {
            if (args.Is(i, "block"u8))
                return i + 1;
        }

        return 0;
    }

    private static int StreamCount(CommandArgs args)
    {
        for (int i = 1; i < args.Count; i++)
        {
            if (args.Is(i, "streams"u8))
                return (args.Count - i - 1) / 2;
        }

        return 0;
    }
}
