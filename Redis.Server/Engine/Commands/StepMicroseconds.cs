using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The value of TIME in a script or a transaction, in microseconds. It is chosen when a step (a read, or one request of
/// a log entry) first asks for it, and then stays the same until the next step, as in Redis.
/// </summary>
/// <remarks>
/// An entry's timestamp has only milliseconds. The replicated ScriptClock adds the same microseconds on all nodes.
/// Reads cannot advance that clock, so they count on their own. For example, in millisecond 7:
/// <code>
/// read    7042   the first read gets a value early in the millisecond
/// read    7043   each further read adds 1
/// entry   7500   ScriptClock begins later in the millisecond
/// read    7500   repeats the entry's value
/// </code>
/// </remarks>
internal sealed class StepMicroseconds(CommandContext context)
{
    private const long NotChosen = 0;

    private long _value;

    /// <summary>The last value that this node has generated for a read; 0 if there was none.</summary>
    public long OfLastRead { get; private set; }

    /// <summary>Called at the start of each step.</summary>
    public void Reset() => _value = NotChosen;

    /// <param name="clockOfRead">The node's clock, for a transaction that only reads. An entry ignores it.</param>
    public long Get(Func<long>? clockOfRead)
    {
        if (context.Version < GroupVersion.ScriptMicroseconds)
            return context.Step.LeaderClockNow * 1000;

        if (_value == NotChosen)
        {
            if (context.Step.IsApplying)
                _value = context.State.ScriptClock.Next(context.Now, context.Version);
            else
                _value = clockOfRead?.Invoke() ?? NextForRead();
        }

        return _value;
    }

    /// <summary>
    /// The value of TIME for a read. The leader's clock gives only milliseconds, so the microseconds count this node's
    /// reads. Once an entry has used TIME in this millisecond, reads repeat that entry's value, because the next
    /// microsecond belongs to the next entry.
    /// </summary>
    private long NextForRead()
    {
        long now = context.Step.LeaderClockNow;
        long valueOfLastEntry = context.State.ScriptClock.LatestAt(now);
        if (valueOfLastEntry >= now * 1000)
            return valueOfLastEntry;

        bool hasReadInThisMillisecond = OfLastRead / 1000 == now;
        if (hasReadInThisMillisecond)
            OfLastRead = Math.Min(OfLastRead + 1, (now * 1000) + 999);
        else
            OfLastRead = ScriptClock.FirstOfRead(now, context.Version);
        return OfLastRead;
    }
}
