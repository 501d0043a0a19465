namespace Redis.Server.Engine.Commands;

/// <summary>The arguments of WAIT and WAITAOF.</summary>
/// <param name="IsAof">Whether the command is WAITAOF, whose reply also covers the local node.</param>
/// <param name="Local">1 if the local node must have persisted the writes; otherwise 0.</param>
/// <param name="Replicas">The number of replicas that must acknowledge the writes.</param>
/// <param name="Timeout">The timeout in milliseconds; 0 waits forever.</param>
internal readonly record struct WaitArguments(bool IsAof, long Local, long Replicas, long Timeout)
{
    /// <summary>
    /// Parses the arguments. On invalid input, writes an error reply and returns false. <paramref name="now"/> is the
    /// current time in milliseconds, used to reject a deadline that would overflow.
    /// </summary>
    public static bool TryParse(CommandArgs args, long now, RespWriter reply, out WaitArguments parsed)
    {
        parsed = default;
        long local = 0;
        bool isAof = args.Count == 4; // WAITAOF numlocal numreplicas timeout
        if (isAof && !Numbers.TryParseInteger(args[1], out local))
        {
            reply.Error(Errors.NotInteger);
        }
        else if (local is < 0 or > 1)
        {
            reply.Error("ERR value is out of range, value must between 0 and 1"u8);
        }
        else if (!Numbers.TryParseInteger(args[^2], out long replicas) || (isAof && replicas < 0))
        {
            reply.Error(isAof ? Errors.NotPositive : Errors.NotInteger);
        }
        else if (!Numbers.TryParseInteger(args[^1], out long timeout))
        {
            reply.Error("ERR timeout is not an integer or out of range"u8);
        }
        else if (timeout < 0)
        {
            reply.Error("ERR timeout is negative"u8);
        }
        else if (timeout > long.MaxValue - now)
        {
            reply.Error(Errors.TimeoutTooLong);
        }
        else
        {
            parsed = new WaitArguments(isAof, local, replicas, timeout);
            return true;
        }

        return false;
    }

    /// <summary>
    /// Replies with the number of replicas that have persisted the writes. For WAITAOF, that number is preceded by
    /// <paramref name="isLocal"/>: whether the local node has persisted them.
    /// </summary>
    public void Reply(RespWriter reply, bool isLocal, int replicas)
    {
        if (IsAof)
        {
            reply.ArrayHeader(2);
            reply.Integer(isLocal);
        }

        reply.Integer(replicas);
    }
}
