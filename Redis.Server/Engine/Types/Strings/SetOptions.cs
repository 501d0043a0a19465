using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The options of SET, GETEX and MSETEX, which share their parser in Redis too (parseExtendedStringArgumentsOrReply).
/// </summary>
internal ref struct SetOptions
{
    private readonly CallKind _caller;

    private SetOptions(CallKind caller) => _caller = caller;

    private enum CallKind
    {
        Set,

        /// <summary>SET, once all nodes of the Raft group support IFEQ and the other conditions.</summary>
        SetIf,
        GetEx,
        MSetEx,
    }

    public bool IfAbsent { get; private set; }

    public bool IfPresent { get; private set; }

    public bool ReturnOld { get; private set; }

    public bool KeepExpiry { get; private set; }

    public bool Persist { get; private set; }

    /// <summary>The condition on the previous value, such as IFEQ.</summary>
    public ValueCondition Condition { get; private set; }

    public ExpiryArgument Expiry { get; private set; }

    /// <summary>Parses SET's options, from argument 3 on. False for a syntax error.</summary>
    public static bool TryParseSet(CommandArgs args, int groupVersion, out SetOptions options)
    {
        options = new SetOptions(groupVersion >= GroupVersion.Redis88 ? CallKind.SetIf : CallKind.Set);
        return options.TryParse(args, 3);
    }

    /// <summary>Parses GETEX's options, from argument 2 on. False for a syntax error.</summary>
    public static bool TryParseGetEx(CommandArgs args, out SetOptions options)
    {
        options = new SetOptions(CallKind.GetEx);
        return options.TryParse(args, 2);
    }

    /// <summary>Parses the options after MSETEX's values. Returns false for a syntax error.</summary>
    public static bool TryParseMSetEx(CommandArgs args, int first, out SetOptions options)
    {
        options = new SetOptions(CallKind.MSetEx);
        return options.TryParse(args, first);
    }

    /// <summary>Whether NX or XX allows the write, given whether the key exists.</summary>
    public readonly bool Allows(bool exists) => exists ? !IfAbsent : !IfPresent;

    private bool TryParse(CommandArgs args, int first)
    {
        for (int i = first; i < args.Count; i++)
        {
            if (TryFlag(args, i))
                continue;
            if (i + 1 == args.Count)
                return false;
            if (!TryCondition(args, i) && !TryExpiry(args, i))
                return false;
            i++;
        }

        return true;
    }

    /// <summary>
    /// Parses an option without an operand. Returns false if the argument is not such an option, or is not allowed
    /// here.
    /// </summary>
    private bool TryFlag(CommandArgs args, int i)
    {
        bool writesValue = _caller != CallKind.GetEx;
        if (writesValue && !IfPresent && args.Is(i, "nx"u8))
            IfAbsent = true;
        else if (writesValue && !IfAbsent && args.Is(i, "xx"u8))
            IfPresent = true;
        else if (writesValue && _caller != CallKind.MSetEx && args.Is(i, "get"u8))
            ReturnOld = true;
        else if (writesValue && !Expiry.IsSpecified && args.Is(i, "keepttl"u8))
            KeepExpiry = true;
        else if (!writesValue && !Expiry.IsSpecified && args.Is(i, "persist"u8))
            Persist = true;
        else
            return false;
        return true;
    }

    /// <summary>
    /// Parses a value condition. As in Redis, NX or XX may follow it but not precede it, and if it is repeated the last
    /// one counts.
    /// </summary>
    private bool TryCondition(CommandArgs args, int i)
    {
        if (_caller != CallKind.SetIf || IfAbsent || IfPresent)
            return false;
        if (!ValueCondition.TryParse(args[i], args[i + 1], out ValueCondition condition))
            return false;
        if (Condition.Kind != ComparisonKind.None && Condition.Kind != condition.Kind)
            return false;

        Condition = condition;
        return true;
    }

    private bool TryExpiry(CommandArgs args, int i)
    {
        bool isSeconds = args.Is(i, "ex"u8) || args.Is(i, "exat"u8);
        bool isAbsolute = args.Is(i, "exat"u8) || args.Is(i, "pxat"u8);
        bool isExpiry = isSeconds || isAbsolute || args.Is(i, "px"u8);
        if (KeepExpiry || Persist || !isExpiry)
            return false;
        // As in Redis, the same option may be repeated, and the last one wins.
        if (Expiry.IsSpecified && (Expiry.IsSeconds != isSeconds || Expiry.IsAbsolute != isAbsolute))
            return false;
        Expiry = new ExpiryArgument
        {
            IsSpecified = true,
            Text = args[i + 1],
            IsSeconds = isSeconds,
            IsAbsolute = isAbsolute
        };
        return true;
    }
}
