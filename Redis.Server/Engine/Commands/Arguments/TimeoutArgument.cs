using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>Parses the timeout of a blocking command: fractional seconds, where 0 blocks forever.</summary>
internal static class TimeoutArgument
{
    /// <summary>
    /// Computes the deadline in cluster time; long.MaxValue means none. On invalid input, writes an error reply and
    /// returns false.
    /// </summary>
    public static bool TryParse(CommandContext context, ReadOnlySpan<byte> argument, out long deadline)
    {
        deadline = long.MaxValue;
        // A blocked command runs again when its key is ready. It keeps the deadline of its first run.
        if (context.State.Waiting.IsServing)
            return true;
        if (!LongDouble.TryParse(argument, out LongDouble seconds))
        {
            context.Reply.Error("ERR timeout is not a float or out of range"u8);
            return false;
        }

        // A timeout too large for a long converts to a negative number. An overflow gets its own error only once all
        // members support GroupVersion.Timeouts. Until then it is handled as in older releases, so that all replicas
        // agree.
        long milliseconds = seconds.ToMillisecondsCeiling();
        bool overflows = seconds.Sign > 0 && (milliseconds < 0 || milliseconds > long.MaxValue - context.Now);
        if (overflows && context.Version >= GroupVersion.Timeouts)
        {
            context.Reply.Error(Errors.TimeoutTooLong);
            return false;
        }

        if (milliseconds < 0)
        {
            context.Reply.Error("ERR timeout is negative"u8);
            return false;
        }

        if (milliseconds > 0 && milliseconds <= long.MaxValue - context.Now)
            deadline = context.Now + milliseconds;
        return true;
    }

    /// <summary>Like <see cref="TryParse"/>, for a timeout in whole milliseconds (XREAD).</summary>
    public static bool TryParseMilliseconds(CommandContext context, ReadOnlySpan<byte> argument, out long deadline)
    {
        deadline = long.MaxValue;
        if (context.State.Waiting.IsServing)
            return true;
        if (!context.TryInteger(argument, long.MinValue, long.MaxValue, out long milliseconds,
            "ERR timeout is not an integer or out of range"u8))
        {
            return false;
        }

        if (milliseconds < 0 || milliseconds > long.MaxValue - context.Now)
        {
            context.Reply.Error(milliseconds < 0 ? "ERR timeout is negative"u8 : Errors.TimeoutTooLong);
            return false;
        }

        if (milliseconds > 0)
            deadline = context.Now + milliseconds;
        return true;
    }
}
