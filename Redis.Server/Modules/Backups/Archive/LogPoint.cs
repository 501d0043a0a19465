using System.Globalization;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// A log entry's id and timestamp. The timestamp tells apart two clusters that were bootstrapped with the same cluster
/// id, whose terms and indexes can coincide. The default value precedes the first entry.
/// </summary>
/// <param name="Id">Term and index.</param>
/// <param name="Time">Unix milliseconds, by the leader's clock.</param>
internal readonly record struct LogPoint(EntryId Id, long Time)
{
    public long Index => Id.Index;

    public static LogPoint Of(in LogEntry entry) => new(entry.Id, entry.Time);

    /// <summary>Formats a timestamp in a form that <c>restore --until</c> accepts.</summary>
    public static string Format(long time) => DateTimeOffset.FromUnixTimeMilliseconds(time)
        .ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    public override string ToString() => $"entry {Index} ({Format(Time)})";
}
