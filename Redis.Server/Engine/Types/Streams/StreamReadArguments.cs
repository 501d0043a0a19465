using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The options and argument positions of XREAD and XREADGROUP.</summary>
internal struct StreamReadArguments
{
    private const int MaxSmallReadCount = 100;

    public int FirstKey { get; private set; }

    /// <summary>The number of keys, which equals the number of ids after them.</summary>
    public int KeyCount { get; private set; }

    public readonly int FirstId => FirstKey + KeyCount;

    /// <summary>
    /// The argument index of the group's name; the consumer's name is the next argument. 0 for XREAD.
    /// </summary>
    public int GroupIndex { get; private set; }

    /// <summary>COUNT: the maximum number of entries per stream.</summary>
    public long MaxCount { get; set; }

    /// <summary>BLOCK: whether the command blocks if there are no entries.</summary>
    public bool Blocks { get; private set; }

    /// <summary>When blocking times out, in Unix milliseconds by the leader's clock.</summary>
    public long Deadline { get; private set; }

    /// <summary>NOACK: whether delivered entries need no acknowledgement.</summary>
    public bool IsNoAck { get; private set; }

    /// <summary>
    /// CLAIM: also claims pending entries that have been idle for <see cref="MinIdle"/> milliseconds.
    /// </summary>
    public bool Claims { get; private set; }

    public long MinIdle { get; private set; }

    /// <summary>Parses the arguments. Returns false after replying with an error.</summary>
    public static bool TryParse(CommandContext context, CommandArgs args, bool isGroup, out StreamReadArguments read)
    {
        read = new StreamReadArguments { MaxCount = long.MaxValue };
        for (int i = 1; i < args.Count; i++)
        {
            if (i + 1 < args.Count && args.Is(i, "streams"u8))
                return read.TryReadStreams(context, args, isGroup, firstKey: i + 1);
            if (!read.TryReadOption(context, args, isGroup, ref i))
                return false;
        }

        return Fail(context, Errors.Syntax);
    }

    /// <summary>
    /// Extracts the stream keys, without mistaking a group or consumer named "STREAMS" for the keyword.
    /// </summary>
    public static bool ParseKeys(CommandArgs args, List<KeyPosition> keys)
    {
        int first = IndexOfOption(args, "streams"u8) + 1;
        bool hasStreams = first > 1;
        int count = hasStreams ? (args.Count - first) / 2 : 0;
        for (int i = 0; i < count; i++)
            keys.Add(new KeyPosition(first + i, KeyFlags.ReadOnly | KeyFlags.Access));
        return count > 0;
    }

    public static bool HasBlock(CommandArgs args) => IndexOfOption(args, "block"u8) > 0;

    /// <summary>Whether the command reads only a few entries of one stream, and so takes microseconds.</summary>
    public static bool IsSmallRead(CommandArgs args)
    {
        int countIndex = IndexOfOption(args, "count"u8);
        if (countIndex == 0 || !Numbers.TryParseInteger(args[countIndex + 1], out long count))
            return false;

        // A read of one stream ends with STREAMS key id.
        return count is > 0 and <= MaxSmallReadCount && args.Is(args.Count - 3, "streams"u8);
    }

    /// <summary>
    /// Builds the request that is run again when a blocked command wakes up. Each $ is replaced by the stream's id in
    /// <paramref name="after"/>, so that the rerun returns the entries added since the command blocked.
    /// </summary>
    public readonly byte[] BuildBlockingFrame(CommandArgs args, ReadOnlySpan<StreamId> after)
    {
        List<byte[]> words = [];
        for (int i = 0; i < args.Count; i++)
        {
            if (GroupIndex == 0 && i >= FirstId && args[i] is [(byte)'$'])
                words.Add(System.Text.Encoding.ASCII.GetBytes(after[i - FirstId].ToString()));
            else
                words.Add(args[i].ToArray());
        }

        return FrameRewriting.Build(words, args, args.Count);
    }

    /// <summary>Parses one option, and moves <paramref name="index"/> to its last argument.</summary>
    private bool TryReadOption(CommandContext context, CommandArgs args, bool isGroup, ref int index)
    {
        int following = args.Count - index - 1;
        if (following >= 1 && args.Is(index, "block"u8))
            return TryReadBlock(context, args[++index]);
        if (following >= 1 && args.Is(index, "count"u8))
            return TryReadCount(context, args[++index]);
        if (following >= 1 && context.Version >= GroupVersion.Redis88 && args.Is(index, "claim"u8))
            return isGroup ? TryReadClaim(context, args[++index]) : FailAsGroupOnly(context, "CLAIM"u8);

        if (following >= 2 && args.Is(index, "group"u8))
        {
            if (!isGroup)
                return FailAsGroupOnly(context, "GROUP"u8);
            GroupIndex = index + 1;
            index += 2;
            return true;
        }

        if (args.Is(index, "noack"u8))
        {
            if (!isGroup)
                return FailAsGroupOnly(context, "NOACK"u8);
            IsNoAck = true;
            return true;
        }

        return Fail(context, Errors.Syntax);
    }

    private bool TryReadBlock(CommandContext context, ReadOnlySpan<byte> text)
    {
        if (!TimeoutArgument.TryParseMilliseconds(context, text, out long deadline))
            return false;
        Blocks = true;
        Deadline = deadline;
        return true;
    }

    private bool TryReadCount(CommandContext context, ReadOnlySpan<byte> text)
    {
        if (!context.TryInteger(text, out long count))
            return false;
        MaxCount = count > 0 ? count : long.MaxValue;
        return true;
    }

    private bool TryReadClaim(CommandContext context, ReadOnlySpan<byte> text)
    {
        ReadOnlySpan<byte> error = "ERR min-idle-time is not an integer or out of range"u8;
        if (!context.TryInteger(text, long.MinValue, long.MaxValue, out long minIdle, error))
            return false;
        if (minIdle < 0)
            return Fail(context, "ERR min-idle-time must be a positive integer"u8);
        Claims = true;
        MinIdle = minIdle;
        return true;
    }

    private bool TryReadStreams(CommandContext context, CommandArgs args, bool isGroup, int firstKey)
    {
        int keysAndIds = args.Count - firstKey;
        if (keysAndIds % 2 != 0)
        {
            return Fail(context, isGroup
                ? "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."u8
                : "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified."u8);
        }

        if (isGroup && GroupIndex == 0)
            return Fail(context, "ERR Missing GROUP option for XREADGROUP"u8);
        FirstKey = firstKey;
        KeyCount = keysAndIds / 2;
        return true;
    }

    /// <summary>Returns the index of an option that has a value, or 0 if it is absent.</summary>
    private static int IndexOfOption(CommandArgs args, ReadOnlySpan<byte> option)
    {
        for (int i = 1; i + 1 < args.Count; i += 1 + CountValuesOfOption(args, i))
        {
            if (args.Is(i, option))
                return i;
            if (args.Is(i, "streams"u8))
                break;
        }

        return 0;
    }

    private static int CountValuesOfOption(CommandArgs args, int index)
    {
        if (args.Is(index, "group"u8))
            return 2;
        return args.Is(index, "noack"u8) ? 0 : 1;
    }

    private static bool FailAsGroupOnly(CommandContext context, ReadOnlySpan<byte> option)
    {
        context.Reply.Error("ERR The "u8, option,
            " option is only supported by XREADGROUP. You called XREAD instead."u8);
        return false;
    }

    private static bool Fail(CommandContext context, ReadOnlySpan<byte> error)
    {
        context.Reply.Error(error);
        return false;
    }
}
