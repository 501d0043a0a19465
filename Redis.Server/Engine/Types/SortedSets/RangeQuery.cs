using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

internal enum RangeKind
{
    /// <summary>Not given: by rank, unless BYSCORE or BYLEX follows.</summary>
    Unspecified,
    Rank,
    Score,
    Lex,
}

/// <summary>A parsed "key min max [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]".</summary>
internal ref struct RangeQuery
{
    private RangeKind _kind;

    // Whether REV is accepted: only once, and only if the command's name implies no direction.
    private bool _allowsRev;

    private long _limitOffset;

    // The count of LIMIT; a negative count means all.
    private long _limitCount = -1;

    // The bounds. _kind says which are used: these two ranks, the scores, or the members.
    private long _startRank;
    private long _endRank;
    private ScoreRange _scores;
    private LexRange _members;

    private RangeQuery(RangeKind kind, bool? isReverse)
    {
        _kind = kind;
        _allowsRev = isReverse is null;
        IsReverse = isReverse == true;
    }

    /// <summary>Whether WITHSCORES was given.</summary>
    public bool HasScores { get; private set; }

    public bool IsReverse { get; private set; }

    /// <summary>
    /// Parses a command of the ZRANGE family, whose source key is the argument at <paramref name="key"/>. Returns false
    /// after an error reply. <paramref name="isReverse"/> is null if REV decides.
    /// </summary>
    public static bool TryParse(
        CommandContext context, CommandArgs args, int key, RangeKind kind, bool? isReverse, bool isStored,
        out RangeQuery query)
    {
        query = new RangeQuery(kind, isReverse);
        for (int index = key + 3; index < args.Count; index++)
        {
            if (args.Is(index, "limit"u8) && index + 2 < args.Count)
            {
                if (!context.TryInteger(args[index + 1], out query._limitOffset)
                    || !context.TryInteger(args[index + 2], out query._limitCount))
                {
                    return false;
                }

                index += 2;
            }
            else if (!query.TryParseKeyword(args, index, isStored))
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }
        }
        if (query._kind == RangeKind.Unspecified)
            query._kind = RangeKind.Rank;
        return query.TryValidateOptions(context) && query.TryParseBounds(context, args, key);
    }

    /// <summary>The ranks that the query selects, after LIMIT.</summary>
    public readonly RankRange Select(SortedSetValue set) => _kind switch
    {
        RangeKind.Score => ApplyLimit(set.Within(_scores)),
        RangeKind.Lex => ApplyLimit(set.Within(_members)),
        _ => ByRank(set.Count),
    };

    private readonly RankRange ApplyLimit(RankRange range)
    {
        if (_limitOffset < 0 || _limitOffset >= range.Count)
            return RankRange.Empty;
        // In a reverse query, the offset and the count apply from the high end of the range.
        int remaining = range.Count - (int)_limitOffset;
        int count = _limitCount < 0 ? remaining : (int)Math.Min(_limitCount, remaining);
        return new RankRange(IsReverse ? range.First + remaining - count : range.First + (int)_limitOffset, count);
    }

    private readonly RankRange ByRank(int length)
    {
        (long first, long count) = ListReplies.Clamp(_startRank, _endRank, length);
        return new RankRange((int)(IsReverse ? length - first - count : first), (int)count);
    }

    private bool TryParseKeyword(CommandArgs args, int index, bool isStored)
    {
        if (!isStored && args.Is(index, "withscores"u8))
            HasScores = true;
        else if (_allowsRev && args.Is(index, "rev"u8))
            Reverse();
        else if (_kind == RangeKind.Unspecified && args.Is(index, "bylex"u8))
            _kind = RangeKind.Lex;
        else if (_kind == RangeKind.Unspecified && args.Is(index, "byscore"u8))
            _kind = RangeKind.Score;
        else
            return false;
        return true;
    }

    private void Reverse()
    {
        IsReverse = true;
        _allowsRev = false;
    }

    private readonly bool TryValidateOptions(CommandContext context)
    {
        if (_limitCount != -1 && _kind == RangeKind.Rank)
        {
            context.Reply.Error(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"u8);
        }
        else if (HasScores && _kind == RangeKind.Lex)
        {
            context.Reply.Error("ERR syntax error, WITHSCORES not supported in combination with BYLEX"u8);
        }
        else
        {
            return true;
        }

        return false;
    }

    private bool TryParseBounds(CommandContext context, CommandArgs args, int key)
    {
        if (_kind == RangeKind.Rank)
            return context.TryInteger(args[key + 1], out _startRank) && context.TryInteger(args[key + 2], out _endRank);
        // A reverse range gives the maximum first.
        int min = IsReverse ? key + 2 : key + 1;
        int max = IsReverse ? key + 1 : key + 2;
        return _kind == RangeKind.Score
            ? RangeArguments.TryParseScoreRange(context, args[min], args[max], out _scores)
            : RangeArguments.TryParseLexRange(context, args[min], args[max], out _members);
    }
}
