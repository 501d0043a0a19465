using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The RANK, COUNT and MAXLEN options of LPOS. A negative rank searches from the tail. The count is null if COUNT is
/// absent. A count or maximum length of 0 means no limit.
/// </summary>
internal readonly record struct ListSearch(long Rank, long? Count, long MaxLength)
{
    /// <summary>
    /// What a calling script is charged for comparing one element (<see cref="CurrentRequest.Work"/>).
    /// </summary>
    public const int StepCost = 3;

    /// <summary>Parses the options after the element. Returns false after replying with an error.</summary>
    public static bool TryParse(CommandContext context, CommandArgs args, out ListSearch search)
    {
        search = default;
        long rank = 1;
        long? count = null;
        long maxLength = 0;
        for (int index = 3; index < args.Count; index += 2)
        {
            if (index + 1 == args.Count)
                return Fail(context, Errors.Syntax);
            ReadOnlySpan<byte> argument = args[index + 1];
            if (args.Is(index, "rank"u8))
            {
                if (!context.TryInteger(argument, out rank))
                    return false;
                // Redis 7.0 accepts this rank, although it cannot be negated. Later versions reject it.
                if (rank == long.MinValue && !context.Reply.UsesRedis70Format)
                    return Fail(context, Errors.NotNegatable);

                if (rank == 0)
                {
                    return Fail(context,
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"u8);
                }
            }
            else if (args.Is(index, "count"u8))
            {
                if (!context.TryInteger(argument, 0, long.MaxValue, out long maxCount, "ERR COUNT can't be negative"u8))
                    return false;
                count = maxCount;
            }
            else if (!args.Is(index, "maxlen"u8))
            {
                return Fail(context, Errors.Syntax);
            }
            else if (!context.TryInteger(argument, 0, long.MaxValue, out maxLength, "ERR MAXLEN can't be negative"u8))
            {
                return false;
            }
        }
        search = new ListSearch(rank, count, maxLength);
        return true;
    }

    /// <summary>Replies with the index of the match, or, with COUNT, with an array of them.</summary>
    public void Reply(CommandContext context, QuickList? list, PackedElement element)
    {
        RespWriter reply = context.Reply;
        int length = list?.Count ?? 0;
        long toScan = MaxLength == 0 ? length : Math.Min(MaxLength, length);
        long toSkip = Rank == long.MinValue ? 0 : Math.Abs(Rank) - 1; // 0 is what Redis 7.0's overflow gives
        long wanted = Count ?? 1;
        if (wanted == 0)
            wanted = long.MaxValue;
        bool isForward = Rank > 0;

        // This only notes the position. Without COUNT, no array header is inserted there.
        int headerOffset = reply.BeginDeferred();
        int found = 0;
        QuickListCursor cursor = length == 0 ? default : list!.At(isForward ? ListEnd.Head : ListEnd.Tail);
        for (long index = 0; index < toScan && found < wanted; index++)
        {
            context.Request.Work += StepCost;
            bool isMatch = cursor.Element.Equals(element);
            if (isMatch && toSkip > 0)
            {
                toSkip--;
            }
            else if (isMatch)
            {
                reply.Integer(isForward ? index : length - 1 - index);
                found++;
            }
            cursor = isForward ? cursor.Next() : cursor.Previous();
        }
        if (Count != null)
            reply.EndDeferred(headerOffset, '*', found);
        else if (found == 0)
            reply.Null();
    }

    private static bool Fail(CommandContext context, ReadOnlySpan<byte> error)
    {
        context.Reply.Error(error);
        return false;
    }
}
