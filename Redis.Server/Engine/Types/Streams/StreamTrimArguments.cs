using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The options that XADD and XTRIM share: MAXLEN, MINID, LIMIT, KEEPREF, DELREF and ACKED.</summary>
internal struct StreamTrimArguments
{
    private const long NoLimit = 0;
    private const long MaxDefaultLimit = 1_000_000;
    private const long DefaultLimitInNodes = 100;
    private const long DefaultLimitWithUnboundedNodes = 10_000;

    private long _maxLength;
    private StreamId _minId;
    private Strategy _strategy;
    private bool _isApproximate;
    private long _limit;
    private bool _hasLimit;
    private StreamReferences _references;
    private bool _hasReferences;

    private enum Strategy
    {
        None,
        MaxLength,
        MinId,
    }

    public readonly bool IsSpecified => _strategy != Strategy.None;

    /// <summary>Parses the option at <paramref name="index"/>, and advances past it.</summary>
    public OptionResult ReadOption(CommandContext context, CommandArgs args, ref int index)
    {
        if (!_hasReferences && context.Version >= GroupVersion.Redis88
            && StreamDeletion.TryParse(args, index, out _references))
        {
            index++;
            _hasReferences = true;
            return OptionResult.Parsed;
        }

        if (index + 1 == args.Count)
            return OptionResult.Unrecognized;

        bool isValid;
        if (args.Is(index, "maxlen"u8))
            isValid = TryReadThreshold(context, args, ref index, Strategy.MaxLength);
        else if (args.Is(index, "minid"u8))
            isValid = TryReadThreshold(context, args, ref index, Strategy.MinId);
        else if (args.Is(index, "limit"u8))
            isValid = TryReadLimit(context, args, ref index);
        else
            return OptionResult.Unrecognized;
        return isValid ? OptionResult.Parsed : OptionResult.Failed;
    }

    /// <summary>
    /// Validates the options and combines them into a rule. Returns false after replying with an error.
    /// </summary>
    public readonly bool TryFinish(CommandContext context, out StreamTrim rule, bool isRequired = false)
    {
        rule = default;
        if (!IsSpecified && (isRequired || _limit > 0))
        {
            context.Reply.Error(_limit > 0
                ? "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"u8
                : "ERR syntax error, XTRIM must be called with a trimming strategy"u8);
            return false;
        }

        // An upstream Redis master rewrites an approximate trim as an exact one ("="), but leaves LIMIT in the command.
        // The rewritten threshold already reflects that limit, so LIMIT is accepted and ignored.
        if (_hasLimit && !_isApproximate && !context.Request.IsFromSource)
        {
            context.Reply.Error("ERR syntax error, LIMIT cannot be used without the special ~ option"u8);
            return false;
        }

        long limit = NoLimit;
        if (_isApproximate)
            limit = _hasLimit ? _limit : DefaultLimit(context.Options);

        StreamTrim threshold = _strategy == Strategy.MinId
            ? StreamTrim.ById(_minId, _isApproximate, limit)
            : StreamTrim.ByLength(_maxLength, _isApproximate, limit);
        rule = threshold with { References = _references };
        return true;
    }

    /// <summary>
    /// The default LIMIT: as many entries as 100 of the stream's listpack nodes hold, which keeps one trim short.
    /// </summary>
    private static long DefaultLimit(DataOptions options)
    {
        if (options.StreamNodeMaxEntries <= 0)
            return DefaultLimitWithUnboundedNodes;
        return Math.Min(options.StreamNodeMaxEntries, MaxDefaultLimit / DefaultLimitInNodes) * DefaultLimitInNodes;
    }

    private bool TryReadThreshold(CommandContext context, CommandArgs args, ref int index, Strategy strategy)
    {
        if (IsSpecified)
        {
            context.Reply.Error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible"u8);
            return false;
        }

        index++;
        if (index + 1 < args.Count && args[index] is [(byte)'~'] or [(byte)'='])
            _isApproximate = args[index++] is [(byte)'~'];
        _strategy = strategy;
        if (strategy == Strategy.MinId)
            return StreamArguments.TryId(context, args[index++], out _minId);
        if (!context.TryInteger(args[index++], out _maxLength))
            return false;
        if (_maxLength >= 0)
            return true;
        context.Reply.Error("ERR The MAXLEN argument must be >= 0."u8);
        return false;
    }

    private bool TryReadLimit(CommandContext context, CommandArgs args, ref int index)
    {
        if (!context.TryInteger(args[index + 1], out _limit))
            return false;
        if (_limit < 0)
        {
            context.Reply.Error("ERR The LIMIT argument must be >= 0."u8);
            return false;
        }

        _hasLimit = true;
        index += 2;
        return true;
    }
}
