namespace Redis.Server.Proxy;

/// <summary>
/// A blocked XREAD with the id $ waits for what follows the stream's present end. Resent as it is, it would miss the
/// entries that were added during a move. So the proxy reads that end first, and resends the call with its id.
/// </summary>
internal static class StreamReads
{
    public static bool MayBlock(CommandRow row, CommandArgs args)
    {
        if (row.Name is not ("xread" or "xreadgroup"))
            return true;

        for (int i = 1; i < args.Count; i++)
        {
            if (args.Is(i, "block"u8))
                return true;
        }

        return false;
    }

    /// <summary>Requests the last entry of each stream whose id is $, and returns the number of requests.</summary>
    public static int RequestEnds(CommandArgs args, ILink node)
    {
        int streams = StreamCount(args);
        int requests = 0;
        for (int id = args.Count - streams; id < args.Count; id++)
        {
            if (args.Is(id, "$"u8))
            {
                node.Send(Frames.Request([[.. "XREAD"u8], [.. "STREAMS"u8], [.. args[id - streams]], [.. "+"u8]]));
                requests++;
            }
        }

        return requests;
    }

    /// <summary>Replaces the first $ by the id in a reply to <see cref="RequestEnds"/>.</summary>
    public static byte[] WithEnd(CommandArgs args, ReadOnlySpan<byte> reply)
    {
        List<byte[]> words = args.ToList();
        int id = words.FindIndex(args.Count - StreamCount(args), word => word is [(byte)'$']);
        words[id] = LastIdIn(reply).ToArray();
        return Frames.Request(words);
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

    /// <summary>In both protocols, the reply's first string is the key and its second the id. It may be null.</summary>
    private static ReadOnlySpan<byte> LastIdIn(ReadOnlySpan<byte> reply)
    {
        for (bool hasKey = false; !reply.IsEmpty;)
        {
            int header = Frames.HeaderLength(reply);
            int length = reply[0] == '$' ? (int)Frames.Count(reply) : -1;
            if (length >= 0 && hasKey)
                return reply.Slice(header, length);

            hasKey |= length >= 0;
            reply = reply[(length >= 0 ? header + length + 2 : header)..];
        }

        return "0-0"u8;
    }
}
