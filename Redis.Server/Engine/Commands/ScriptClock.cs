using System.Globalization;
using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The microseconds that TIME gives to the scripts and transactions in the log. Timestamps of entries have only
/// milliseconds, which a whole batch shares. But rate limiters, queues and id generators name things after TIME, so
/// each request must get a later value than the one before, as in Redis.
/// </summary>
internal sealed class ScriptClock : ISnapshotPart
{
    private const string Field = "raft-script-time";

    // Reads count from the start of a millisecond, and cannot change this state. Entries begin here, so that time does
    // not go back from a read to the next write.
    private const int FirstMicrosecond = 100;

    // A burst spills into the next few milliseconds. A value further ahead has come with an imported file, from a
    // cluster with another time, and must not separate TIME from the clock that expires keys.
    private const long MaxMicrosecondsAhead = 1_000_000;

    private long _latest;

    /// <summary>The latest value that an entry got, as seen at a time in milliseconds; 0 if there is none.</summary>
    public long LatestAt(long now) => _latest - (now * 1000) > MaxMicrosecondsAhead ? 0 : _latest;

    /// <summary>Takes the value for a request of an entry with this timestamp.</summary>
    public long Next(long now) => _latest = Math.Max(LatestAt(now) + 1, (now * 1000) + FirstMicrosecond);

    public void Save(RdbExtras extras)
    {
        if (_latest != 0)
            extras.Add(Field, Encoding.ASCII.GetBytes(_latest.ToString(CultureInfo.InvariantCulture)));
    }

    public void Restore(RdbExtras extras) => _latest = extras.Find(Field) is not { } text ? 0
        : Numbers.TryParseInteger(text, out long latest) ? latest
        : throw new FormatException($"the field {Field} is not a number");
}
