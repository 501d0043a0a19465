namespace Redis.Server.Engine.Commands;

/// <summary>The expiry argument of SET, GETEX and SETEX: relative (EX, PX) or absolute (EXAT, PXAT).</summary>
internal readonly ref struct ExpiryArgument
{
    public bool IsSpecified { get; init; }

    /// <summary>The unparsed number.</summary>
    public ReadOnlySpan<byte> Text { get; init; }

    /// <summary>Whether the unit is seconds (EX, EXAT) rather than milliseconds.</summary>
    public bool IsSeconds { get; init; }

    /// <summary>Whether the number is a Unix time (EXAT, PXAT) rather than a duration.</summary>
    public bool IsAbsolute { get; init; }

    /// <summary>
    /// Computes the absolute time in milliseconds. Returns false after replying with an error that names
    /// <paramref name="command"/>.
    /// </summary>
    public bool TryGetTime(CommandContext context, string command, out long at)
    {
        if (!context.TryInteger(Text, out at))
            return false;
        bool valid = at > 0 && (!IsSeconds || at <= long.MaxValue / 1000);
        if (valid)
        {
            if (IsSeconds)
                at *= 1000;
            if (!IsAbsolute)
                at = unchecked(at + context.Now);
            valid = at > 0; // a sum that has overflowed is negative
        }

        if (!valid)
            context.Reply.Error($"ERR invalid expire time in '{command}' command");
        return valid;
    }
}
