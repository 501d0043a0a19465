using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Keeps TIME constant within a script or a transaction, as in Redis, and equal on all nodes that apply it. The value,
/// in microseconds, is chosen when a step first needs it.
/// </summary>
/// <remarks>
/// An entry uses the replicated ScriptClock, which adds microseconds to the entry's timestamp. Reads cannot advance
/// that clock. A transaction that only reads uses the node's clock. A script that only reads uses the leader's
/// milliseconds, and counts the microseconds on this node.
/// </remarks>
internal sealed class StepMicroseconds(CommandContext context)
{
    private const long NotChosen = 0;

    private long _value;

    /// <summary>The last value that this node has generated for a read; 0 if there was none.</summary>
    public long OfLastRead { get; private set; }

    public void Reset() => _value = NotChosen;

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

        // A read of an earlier state must not get the time of an entry that came after it.
        if (context.Databases.Past is not null)
            return Math.Clamp(valueOfLastEntry, now * 1000, (now * 1000) + 999);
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
