using System.Globalization;
using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>How far the log is archived.</summary>
/// <param name="Last">The last entry that a leader has stored and verified.</param>
/// <param name="Gaps">How many gaps the archive has had.</param>
/// <param name="GapFrom">The timestamp at which the latest gap begins; 0 if there was none.</param>
/// <param name="GapTo">The timestamp at which it ends.</param>
internal sealed record ArchiveCheckpoint(LogPoint Last, long Gaps, long GapFrom, long GapTo)
{
    public static ArchiveCheckpoint None { get; } = new(default, 0, 0, 0);
}

/// <summary>
/// The replicated checkpoint of <see cref="LogArchiver"/>. Apply thread only, except for <see cref="Current"/>.
/// </summary>
internal sealed class ArchiveState(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-archive";

    private volatile ArchiveCheckpoint _current = ArchiveCheckpoint.None;

    public ArchiveCheckpoint Current => _current;

    /// <summary>Records that the archive reaches an entry. The checkpoint never moves back.</summary>
    public void Advance(LogPoint last, bool isAfterGap)
    {
        if (last.Index > _current.Last.Index)
        {
            _current = isAfterGap
                ? new ArchiveCheckpoint(last, _current.Gaps + 1, _current.Last.Time, last.Time)
                : _current with { Last = last };
        }
    }

    /// <summary>
    /// A cluster that was bootstrapped from another cluster's snapshot must not inherit that cluster's checkpoint. A
    /// checkpoint that is not before the current entry can only be inherited, so it is discarded.
    /// </summary>
    public void OnTermBegan()
    {
        if (_current.Last.Index >= context.Entry.Index)
            _current = ArchiveCheckpoint.None;
    }

    public void Save(RdbExtras extras)
    {
        if (_current is { Last.Index: > 0 } state)
        {
            extras.Add(Field, Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture,
                $"{state.Last.Id.Term} {state.Last.Index} {state.Last.Time} {state.Gaps} {state.GapFrom} {state.GapTo}")));
        }
    }

    public void Restore(RdbExtras extras)
    {
        string text = extras.Find(Field) is { } bytes ? Encoding.ASCII.GetString(bytes) : "0 0 0 0 0 0";
        _current =
            Array.ConvertAll(text.Split(' '), Parse) is [var term, var index, var time, var gaps, var from, var to]
            ? new ArchiveCheckpoint(new LogPoint(new EntryId(term, index), time), gaps, from, to)
            : throw new FormatException($"the field {Field} is malformed");

        static long Parse(string number) =>
            long.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out long value) ? value
            : throw new FormatException($"the field {Field} is malformed");
    }
}
