using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The options of INCREX, which increments a number within optional bounds and sets its expiry. Each option may occur
/// at most once.
/// </summary>
internal ref struct IncrementOptions
{
    private ReadOnlySpan<byte> _lowest;
    private ReadOnlySpan<byte> _highest;
    private bool _hasLowest;
    private bool _hasHighest;
    private bool _hasIncrement;
    private ExpiryArgument _expiry;

    /// <summary>BYFLOAT: whether the increment is <see cref="Float"/> rather than <see cref="Integer"/>.</summary>
    public bool IsFloat { get; private set; }

    public long Integer { get; private set; }

    public LongDouble Float { get; private set; }

    /// <summary>SATURATE: clamps the result to the bound instead of leaving the value unchanged.</summary>
    public bool Saturates { get; private set; }

    /// <summary>PERSIST: removes the expiry.</summary>
    public bool Persists { get; private set; }

    /// <summary>ENX: sets the expiry only if the key has none.</summary>
    public bool OnlyWithoutExpiry { get; private set; }

    public readonly bool HasExpiry => _expiry.IsSpecified;

    /// <summary>Whether the expiry is an absolute time, which may be in the past.</summary>
    public readonly bool IsAbsolute => _expiry.IsAbsolute;

    /// <summary>Parses the options. Returns false after replying with an error.</summary>
    public static bool TryParse(CommandContext context, CommandArgs args, out IncrementOptions options)
    {
        options = new IncrementOptions { Integer = 1 };
        for (int i = 2; i < args.Count; i++)
        {
            if (options.TryReadFlag(args, i))
                continue;
            bool hasOperand = i + 1 < args.Count;
            OptionResult result = hasOperand ? options.ReadWithOperand(context, args, i) : OptionResult.Unrecognized;
            if (result == OptionResult.Unrecognized)
                context.Reply.Error(Errors.Syntax);
            if (result != OptionResult.Parsed)
                return false;
            i++;
        }

        return true;
    }

    /// <summary>Parses LBOUND and UBOUND as integers. Returns false after replying with an error.</summary>
    public readonly bool TryParseBounds(CommandContext context, out long lowest, out long highest)
    {
        lowest = long.MinValue;
        highest = long.MaxValue;
        ReadOnlySpan<byte> lowestError = "ERR LBOUND is not an integer or out of range"u8;
        ReadOnlySpan<byte> highestError = "ERR UBOUND is not an integer or out of range"u8;
        if (_hasLowest && !context.TryInteger(_lowest, long.MinValue, long.MaxValue, out lowest, lowestError))
            return false;
        if (_hasHighest && !context.TryInteger(_highest, long.MinValue, long.MaxValue, out highest, highestError))
            return false;
        return TryCheckOrder(context, lowest <= highest);
    }

    /// <summary>Parses LBOUND and UBOUND as floats. Returns false after replying with an error.</summary>
    public readonly bool TryParseBounds(CommandContext context, out LongDouble lowest, out LongDouble highest)
    {
        lowest = LongDouble.MaxValue.Negated;
        highest = LongDouble.MaxValue;
        if (_hasLowest && !TryParseFloat(context, _lowest, out lowest, "ERR LBOUND is not a valid float"u8))
            return false;
        if (_hasHighest && !TryParseFloat(context, _highest, out highest, "ERR UBOUND is not a valid float"u8))
            return false;
        return TryCheckOrder(context, lowest.CompareTo(highest) <= 0);
    }

    /// <summary>Computes the absolute expiry, if one was given. Returns false after replying with an error.</summary>
    public readonly bool TryGetExpiry(CommandContext context, out long at)
    {
        at = 0;
        if (HasExpiry)
            return _expiry.TryGetTime(context, "increx", out at);
        if (OnlyWithoutExpiry)
            context.Reply.Error("ERR ENX flag requires an expiration"u8);
        return !OnlyWithoutExpiry;
    }

    private static bool TryCheckOrder(CommandContext context, bool isOrdered)
    {
        if (!isOrdered)
            context.Reply.Error("ERR LBOUND can't be greater than UBOUND"u8);
        return isOrdered;
    }

    private static bool TryParseFloat(CommandContext context, ReadOnlySpan<byte> text, out LongDouble value,
        ReadOnlySpan<byte> error)
    {
        if (LongDouble.TryParse(text, out value))
            return true;
        context.Reply.Error(error);
        return false;
    }

    /// <summary>
    /// Parses an option without an operand. Returns false if the argument is not such an option, or is not allowed
    /// here.
    /// </summary>
    private bool TryReadFlag(CommandArgs args, int i)
    {
        if (!Saturates && args.Is(i, "saturate"u8))
            Saturates = true;
        else if (!Persists && !OnlyWithoutExpiry && !HasExpiry && args.Is(i, "persist"u8))
            Persists = true;
        else if (!OnlyWithoutExpiry && !Persists && args.Is(i, "enx"u8))
            OnlyWithoutExpiry = true;
        else
            return false;
        return true;
    }

    private OptionResult ReadWithOperand(CommandContext context, CommandArgs args, int i)
    {
        ReadOnlySpan<byte> operand = args[i + 1];
        if (!_hasIncrement && (args.Is(i, "byint"u8) || args.Is(i, "byfloat"u8)))
        {
            _hasIncrement = true;
            IsFloat = args.Is(i, "byfloat"u8);
            return TryReadIncrement(context, operand) ? OptionResult.Parsed : OptionResult.Failed;
        }

        if (!_hasLowest && args.Is(i, "lbound"u8))
        {
            _lowest = operand;
            _hasLowest = true;
            return OptionResult.Parsed;
        }

        if (!_hasHighest && args.Is(i, "ubound"u8))
        {
            _highest = operand;
            _hasHighest = true;
            return OptionResult.Parsed;
        }

        bool isSeconds = args.Is(i, "ex"u8) || args.Is(i, "exat"u8);
        bool isAbsolute = args.Is(i, "exat"u8) || args.Is(i, "pxat"u8);
        bool isExpiry = isSeconds || isAbsolute || args.Is(i, "px"u8);
        if (HasExpiry || Persists || !isExpiry)
            return OptionResult.Unrecognized;
        _expiry = new ExpiryArgument
        {
            IsSpecified = true,
            Text = operand,
            IsSeconds = isSeconds,
            IsAbsolute = isAbsolute
        };
        return OptionResult.Parsed;
    }

    private bool TryReadIncrement(CommandContext context, ReadOnlySpan<byte> operand)
    {
        if (!IsFloat)
        {
            bool isInteger = context.TryInteger(operand, long.MinValue, long.MaxValue, out long integer,
                "ERR Increment is not an integer or out of range"u8);
            Integer = integer;
            return isInteger;
        }

        if (!TryParseFloat(context, operand, out LongDouble increment, "ERR Increment is not a valid float"u8))
            return false;
        Float = increment;
        if (increment.IsInfinite)
            context.Reply.Error("ERR BYFLOAT increment cannot be Infinity"u8);
        return !increment.IsInfinite;
    }
}
