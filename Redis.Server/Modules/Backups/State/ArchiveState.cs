using System.Globalization;
using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>How far the Raft log has been copied to the backup store, for point-in-time recovery.</summary>
/// <param name="Last">The last entry that a leader has stored and verified.</param>
/// <param name="Gaps">
/// How many gaps the archive has had. A gap arises when entries are compacted before they are archived.
/// </param>
/// <param name="GapFrom">The timestamp at which the latest gap begins; 0 if there was none.</param>
/// <param name="GapTo">The timestamp at which it ends.</param>
internal sealed record ArchiveCheckpoint(LogPoint Last, long Gaps, long GapFrom, long GapTo)
{
    public static ArchiveCheckpoint None { get; } = new(default, 0, 0, 0);
}

/// <summary>
/// Holds the checkpoint of <see cref="LogArchiver"/> as replicated state, so that a new leader continues archiving
/// where the previous one stopped. Only the thread that applies entries may use this class, but any thread may read
/// <see cref="Current"/>.
/// </summary>
internal sealed class ArchiveState(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-archive";

    private volatile ArchiveCheckpoint _current = ArchiveCheckpoint.None;

    public ArchiveCheckpoint Current => _current;

    public static ArchiveState Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new ArchiveState(owner));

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

    /// <summary>Records a gap between two timestamps, unless this gap or a later one is recorded already.</summary>
    public void AddGap(long from, long to)
    {
        if (to > _current.GapTo && _current.Last.Index > 0)
            _current = _current with { Gaps = _current.Gaps + 1, GapFrom = from, GapTo = to };
    }

    /// <summary>
    /// Discards a checkpoint that came from another cluster, as happens when this cluster was bootstrapped from that
    /// cluster's snapshot. This cluster's own checkpoints always precede the entry being applied, so a checkpoint at or
    /// after that entry is foreign.
    /// </summary>
    public void OnTermBegan()
    {
        if (_current.Last.Index >= context.Step.Entry.Index)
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
