using System.Globalization;
using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The microseconds that TIME gives to the scripts and transactions in the log. Timestamps of entries have only
/// milliseconds, which a whole batch shares. But rate limiters, queues and id generators name things after TIME, so
/// each request must get a later value than the one before, as in Redis.
/// </summary>
/// <remarks>
/// Scripts rely on two more properties of a real clock. An id generator may have only a few hundred ids for each
/// millisecond, and loop when they are used up, so consecutive values lie several microseconds apart. Other scripts
/// use the last two digits as a random number, so the values get a pseudo-random offset.
/// <para>
/// Every <c>now</c> is in milliseconds, and every value of TIME in microseconds. With now = 7, a node's first read gets
/// a value from 7000 to 7099, the first logged request one from 7200 to 7899, and each further request 5 or 6 more.
/// That step shrinks once a burst has pushed TIME 0.4 s ahead, and is 0 from 0.9 s on. Until all members support
/// <c>SpacedScriptTime</c>, reads begin at 7000, and logged requests get 7100, 7101, ….
/// </para>
/// </remarks>
internal sealed class ScriptClock : ISnapshotPart
{
    private const string Field = "raft-script-time";

    // Within a millisecond, reads get the first microseconds and entries begin at this one. Reads cannot change this
    // clock, so the gap is what keeps time from going back between a read and the next write.
    private const int FirstMicrosecond = 200;
    private const int LegacyFirstMicrosecond = 100;

    // The first value in a millisecond gets a pseudo-random offset below these limits. The limit for entries leaves
    // space for a few more values in the same millisecond, so that TIME agrees with the clock that expires keys.
    private const int EntryJitter = 700;
    private const int ReadJitter = 100;

    // A burst of requests can push TIME ahead of the entries' timestamps, but not this far. A value further ahead was
    // imported from a cluster with another time. It is ignored, so that TIME stays near the clock that expires keys.
    private const long MaxMicrosecondsAhead = 1_000_000;

    private long _latest;

    /// <summary>
    /// The latest value that an entry got. It is 0 if there is none, or if that value is too far ahead of the given
    /// time, which is in milliseconds.
    /// </summary>
    public long LatestAt(long now) => _latest - (now * 1000) > MaxMicrosecondsAhead ? 0 : _latest;

    /// <summary>The value of a node's first read in a millisecond.</summary>
    public static long FirstOfRead(long now, int version) =>
        (now * 1000) + (version < GroupVersion.SpacedScriptTime ? 0 : Hash(now, 0) % ReadJitter);

    /// <summary>Advances the clock, and returns the value for one request of an entry with this timestamp.</summary>
    public long Next(long now, int version = GroupVersion.Newest)
    {
        long latest = LatestAt(now);
        long start = now * 1000;
        if (version < GroupVersion.SpacedScriptTime)
            return _latest = Math.Max(latest + 1, start + LegacyFirstMicrosecond);

        uint random = Hash(now, latest);
        if (latest < start + FirstMicrosecond)
            return _latest = start + FirstMicrosecond + (random % EntryJitter);

        // The step shrinks as the values run further ahead of the entry's timestamp (both in microseconds). So under a
        // lasting load, TIME stays near the clock that expires keys.
        long step = (latest - start) switch
        {
            < 400_000 => 5 + (random % 2),
            < 700_000 => 3,
            < 900_000 => 1,
            _ => 0,
        };
        return _latest = latest + step;
    }

    public void Save(RdbExtras extras)
    {
        if (_latest != 0)
            extras.Add(Field, Encoding.ASCII.GetBytes(_latest.ToString(CultureInfo.InvariantCulture)));
    }

    public void Restore(RdbExtras extras)
    {
        long latest = 0;
        if (extras.Find(Field) is { } text && !Numbers.TryParseInteger(text, out latest))
            throw new FormatException($"the field {Field} is not a number");
        _latest = latest;
    }

    /// <summary>Multiplies twice by 2^64 over the golden ratio, because once leaves a pattern in near inputs.</summary>
    private static uint Hash(long now, long latest)
    {
        const ulong golden = 0x9E3779B97F4A7C15;
        ulong mixed = unchecked((ulong)(now + latest) * golden);
        return (uint)(unchecked((mixed ^ (mixed >> 29)) * golden) >> 32);
    }
}
