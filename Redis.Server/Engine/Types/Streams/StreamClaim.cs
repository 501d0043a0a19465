using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The options of XCLAIM and XAUTOCLAIM, and the transfer of a pending entry to another consumer.</summary>
internal struct StreamClaim
{
    private const long UnchangedCount = -1;
    private const long DefaultAutoClaimCount = 100;
    private const long MaxAutoClaimCount = long.MaxValue / 16; // Redis's limit

    private long _minIdle;
    private long _deliveryTime;
    private long _deliveryCount;
    private bool _isForced;
    private bool _repliesWithIds;

    /// <summary>
    /// Whether the claim sets a delivery time in the past. The entry then counts as idle sooner, which may wake
    /// consumers that are blocked in XREADGROUP CLAIM.
    /// </summary>
    public readonly bool IsBackdated(long now) => _deliveryTime < now;

    /// <summary>LASTID: a lower bound for the group's last delivered id.</summary>
    public StreamId LastId { get; private set; }

    /// <summary>
    /// Parses XCLAIM's arguments; <paramref name="idsEnd"/> is the index after the last id. Returns false after
    /// replying with an error.
    /// </summary>
    public static bool TryParse(CommandContext context, CommandArgs args, out StreamClaim claim, out int idsEnd)
    {
        claim = new StreamClaim { _deliveryTime = context.Now, _deliveryCount = UnchangedCount };

        // XCLAIM key group consumer min-idle-time id [id ...] [options]: the first id is argument 5.
        idsEnd = 5;
        if (!context.TryInteger(args[4], long.MinValue, long.MaxValue, out claim._minIdle,
            "ERR Invalid min-idle-time argument for XCLAIM"u8))
        {
            return false;
        }

        while (idsEnd < args.Count && StreamId.TryParse(args[idsEnd], 0, out _))
            idsEnd++;
        for (int i = idsEnd; i < args.Count; i++)
        {
            if (!claim.TryReadOption(context, args, ref i))
                return false;
        }

        return true;
    }

    /// <summary>
    /// Parses XAUTOCLAIM's arguments, including the start id and the maximum count. Returns false after replying with
    /// an error.
    /// </summary>
    public static bool TryParseAutoClaim(CommandContext context, CommandArgs args, out StreamClaim claim,
        out StreamId start, out long maxCount)
    {
        claim = new StreamClaim { _deliveryTime = context.Now, _deliveryCount = UnchangedCount };
        start = default;
        maxCount = DefaultAutoClaimCount;
        if (!context.TryInteger(args[4], long.MinValue, long.MaxValue, out claim._minIdle,
            "ERR Invalid min-idle-time argument for XAUTOCLAIM"u8)
            || !StreamArguments.TryStart(context, args[5], out start))
        {
            return false;
        }

        for (int i = 6; i < args.Count; i++)
        {
            if (args.Is(i, "justid"u8))
            {
                claim._repliesWithIds = true;
            }
            else if (!args.Is(i, "count"u8) || i + 1 == args.Count)
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }
            else
            {
                i++;
                if (!context.TryInteger(args[i], 1, MaxAutoClaimCount, out maxCount, "ERR COUNT must be > 0"u8))
                    return false;
            }
        }

        return true;
    }

    /// <summary>
    /// Claims an existing entry for a consumer. Returns false if it is not pending or not idle long enough.
    /// </summary>
    public readonly bool TryClaim(CommandContext context, StreamGroup group, StreamConsumer consumer, StreamId id)
    {
        bool isPending = group.TryFindPending(id, out PendingEntry pending);

        // A pending entry must have been idle long enough. Any other entry can be claimed only with FORCE.
        bool isClaimable = isPending ? pending.IsIdle(context.Now, _minIdle) : _isForced;
        if (!isClaimable)
            return false;
        if (!isPending)
            pending = new PendingEntry(id, consumer, context.Now, 1); // a forced entry starts with one delivery

        // The delivery count is RETRYCOUNT if given. Otherwise it is incremented, except with JUSTID.
        long deliveryCount = _deliveryCount;
        if (deliveryCount == UnchangedCount)
            deliveryCount = _repliesWithIds ? pending.DeliveryCount : pending.NextCount(context.Version);
        group.SetPending(id, consumer, _deliveryTime, deliveryCount);
        consumer.ActiveTime = context.Now;
        return true;
    }

    /// <summary>Replies with the entry, or only its id for JUSTID.</summary>
    public readonly void Reply(RespWriter reply, ref StreamCursor entry)
    {
        if (_repliesWithIds)
            reply.StreamId(entry.Id);
        else
            reply.Entry(ref entry);
    }

    private bool TryReadOption(CommandContext context, CommandArgs args, ref int index)
    {
        bool hasValue = index + 1 < args.Count;
        if (args.Is(index, "force"u8))
        {
            _isForced = true;
        }
        else if (args.Is(index, "justid"u8))
        {
            _repliesWithIds = true;
        }
        else if (hasValue && args.Is(index, "idle"u8))
        {
            if (!TryNumber(context, args[++index], "ERR Invalid IDLE option argument for XCLAIM"u8, out long idle))
                return false;
            SetTime(context.Now, unchecked(context.Now - idle));
        }
        else if (hasValue && args.Is(index, "time"u8))
        {
            if (!TryNumber(context, args[++index], "ERR Invalid TIME option argument for XCLAIM"u8, out long time))
                return false;
            SetTime(context.Now, time);
        }
        else if (hasValue && args.Is(index, "retrycount"u8))
        {
            if (!TryNumber(context, args[++index], "ERR Invalid RETRYCOUNT option argument for XCLAIM"u8,
                out long count))
            {
                return false;
            }

            _deliveryCount = Math.Max(count, UnchangedCount);
        }
        else if (hasValue && args.Is(index, "lastid"u8))
        {
            if (!StreamArguments.TryId(context, args[++index], out StreamId last))
                return false;
            LastId = last;
        }
        else
        {
            context.Reply.Error("ERR Unrecognized XCLAIM option '"u8, args[index], "'"u8);
            return false;
        }

        return true;
    }

    private static bool TryNumber(CommandContext context, ReadOnlySpan<byte> text, ReadOnlySpan<byte> error,
        out long number) =>
        context.TryInteger(text, long.MinValue, long.MaxValue, out number, error);

    /// <summary>
    /// Sets the delivery time. A negative or future time is replaced by the current time, because the client's clock
    /// may differ.
    /// </summary>
    private void SetTime(long now, long time) => _deliveryTime = time < 0 || time > now ? now : time;
}
