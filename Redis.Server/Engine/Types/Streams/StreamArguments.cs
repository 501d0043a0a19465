using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Parses the id arguments of stream commands, replying with an error for an invalid one.</summary>
internal static class StreamArguments
{
    private static ReadOnlySpan<byte> InvalidId => "ERR Invalid stream ID specified as stream command argument"u8;

    /// <summary>
    /// Parses "ms-seq", or "ms" with the given default sequence. Returns false after replying with an error.
    /// </summary>
    public static bool TryId(CommandContext context, ReadOnlySpan<byte> text, out StreamId id, ulong sequence = 0)
    {
        if (StreamId.TryParse(text, sequence, out id))
            return true;
        context.Reply.Error(InvalidId);
        return false;
    }

    /// <summary>Like <see cref="TryId"/>, but also accepts - for the minimum id and + for the maximum.</summary>
    public static bool TryIdOrEdge(CommandContext context, ReadOnlySpan<byte> text, out StreamId id, ulong sequence = 0)
    {
        bool isEdge = text is [(byte)'-'] or [(byte)'+'];
        id = text is [(byte)'+'] ? StreamId.Max : StreamId.Min;
        return isEdge || TryId(context, text, out id, sequence);
    }

    /// <summary>
    /// Parses all ids, starting at argument <paramref name="first"/>. Call it before changing anything, so that an
    /// invalid id leaves the command without effect. Returns false after replying with an error.
    /// </summary>
    public static bool TryIds(CommandContext context, CommandArgs args, int first, Span<StreamId> ids)
    {
        for (int i = 0; i < ids.Length; i++)
        {
            if (!TryId(context, args[first + i], out ids[i]))
                return false;
        }

        return true;
    }

    /// <summary>
    /// Parses the start of a range, which is exclusive if it begins with "(". Returns false after replying with an
    /// error.
    /// </summary>
    public static bool TryStart(CommandContext context, ReadOnlySpan<byte> text, out StreamId id)
    {
        if (text is not [(byte)'(', _, ..])
            return TryIdOrEdge(context, text, out id);
        if (!TryId(context, text[1..], out id))
            return false;
        if (id.TryNext(out id))
            return true;
        context.Reply.Error("ERR invalid start ID for the interval"u8);
        return false;
    }

    /// <summary>
    /// Parses the end of a range, which is exclusive if it begins with "(". Returns false after replying with an error.
    /// </summary>
    public static bool TryEnd(CommandContext context, ReadOnlySpan<byte> text, out StreamId id)
    {
        if (text is not [(byte)'(', _, ..])
            return TryIdOrEdge(context, text, out id, ulong.MaxValue);
        if (!TryId(context, text[1..], out id, ulong.MaxValue))
            return false;
        if (id.TryPrevious(out id))
            return true;
        context.Reply.Error("ERR invalid end ID for the interval"u8);
        return false;
    }
}
