using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The options and argument positions of XREAD and XREADGROUP.</summary>
internal readonly struct StreamReadArguments
{
    private const int MaxSmallReadCount = 100;

    public int FirstKey { get; private init; }

    /// <summary>The number of keys, which equals the number of ids after them.</summary>
    public int KeyCount { get; private init; }

    public int FirstId => FirstKey + KeyCount;

    /// <summary>
    /// The argument index of the group's name; the consumer's name is the next argument. 0 for XREAD.
    /// </summary>
    public int Group { get; private init; }

    /// <summary>COUNT: the maximum number of entries per stream.</summary>
    public long MaxCount { get; init; }

    /// <summary>BLOCK: whether the command blocks if there are no entries.</summary>
    public bool Blocks { get; private init; }

    /// <summary>When blocking times out, in Unix milliseconds by the leader's clock.</summary>
    public long Deadline { get; private init; }

    /// <summary>NOACK: whether delivered entries need no acknowledgement.</summary>
    public bool IsNoAck { get; private init; }

    /// <summary>
    /// CLAIM: also claims pending entries that have been idle for <see cref="MinIdle"/> milliseconds.
    /// </summary>
    public bool Claims { get; private init; }

    public long MinIdle { get; private init; }

    /// <summary>Parses the arguments. Returns false after replying with an error.</summary>
    public static bool TryParse(CommandContext context, CommandArgs args, bool isGroup, out StreamReadArguments read)
    {
        read = default;
        long count = 0, deadline = 0;
        int group = 0;
        bool blocks = false, isNoAck = false, claims = false;
        long minIdle = 0;
        for (int i = 1; i < args.Count; i++)
        {
            int left = args.Count - i - 1;
            if (left > 0 && args.Is(i, "block"u8))
            {
                blocks = true;
                if (!TimeoutArgument.TryParseMilliseconds(context, args[++i], out deadline))
                    return false;
            }
            else if (left > 0 && args.Is(i, "count"u8))
            {
                if (!context.TryInteger(args[++i], out count))
                    return false;
            }
            else if (left > 0 && args.Is(i, "streams"u8))
            {
                // An unbalanced list, which is reported below, takes precedence over a missing GROUP.
                bool hasIdPerKey = left % 2 == 0;
                if (isGroup && group == 0 && hasIdPerKey)
                    return Fail(context, "ERR Missing GROUP option for XREADGROUP"u8);
                read = new StreamReadArguments
                {
                    FirstKey = i + 1,
                    KeyCount = left / 2,
                    Group = group,
                    MaxCount = count > 0 ? count : long.MaxValue,
                    Blocks = blocks,
                    Deadline = deadline,
                    IsNoAck = isNoAck,
                    Claims = claims,
                    MinIdle = minIdle,
                };
                if (hasIdPerKey)
                    return true;
                return Fail(context, isGroup
                    ? "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."u8
                    : "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified."u8);
            }
            else if (left > 1 && args.Is(i, "group"u8))
            {
                if (!isGroup)
                {
                    return Fail(context,
                        "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead."u8);
                }

                group = i + 1;
                i += 2;
            }
            else if (left > 0 && context.Version >= GroupVersion.Redis88 && args.Is(i, "claim"u8))
            {
                if (!isGroup)
                {
                    return Fail(context,
                        "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."u8);
                }

                claims = true;
                if (!context.TryInteger(args[++i], long.MinValue, long.MaxValue, out minIdle,
                    "ERR min-idle-time is not an integer or out of range"u8))
                {
                    return false;
                }

                if (minIdle < 0)
                    return Fail(context, "ERR min-idle-time must be a positive integer"u8);
            }
            else if (args.Is(i, "noack"u8))
            {
                if (!isGroup)
                {
                    return Fail(context,
                        "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead."u8);
                }

                isNoAck = true;
            }
            else
            {
                break;
            }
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

    /// <summary>Whether the command is called with BLOCK.</summary>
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
    public byte[] BuildBlockingFrame(CommandArgs args, ReadOnlySpan<StreamId> after)
    {
        List<byte[]> words = [];
        for (int i = 0; i < args.Count; i++)
        {
            if (Group == 0 && i >= FirstId && args[i] is [(byte)'$'])
                words.Add(System.Text.Encoding.ASCII.GetBytes(after[i - FirstId].ToString()));
            else
                words.Add(args[i].ToArray());
        }

        return FrameRewriting.Build(words, args, args.Count);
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

    private static bool Fail(CommandContext context, ReadOnlySpan<byte> error)
    {
        context.Reply.Error(error);
        return false;
    }
}
