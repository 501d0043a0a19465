namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Remembers the source that the cluster's data came from, after REPLICAOF has ended. The source may have missed the
/// promotion, and be a master too. This record then shows whether the cluster has anything that the source lacks. Part
/// of the replicated state. Apply thread only, except where a property is documented otherwise.
/// </summary>
internal sealed class PromotionState(CommandContext context) : ISnapshotPart
{
    // The flag HasWrites as the digit 0 or 1, and then the source.
    private const string Field = "raft-promotion";

    private volatile ReplicationSource? _from;

    /// <summary>The source as of the promotion; null once a later copy has replaced the data. Thread-safe.</summary>
    /// <remarks>It has no replication id if the cluster has left it before the first copy was complete.</remarks>
    public ReplicationSource? From => _from;

    /// <summary>Whether a write command or a restore has run since the promotion.</summary>
    public bool HasWrites => !context.State.IsUnwrittenSincePromotion;

    public static PromotionState Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new PromotionState(owner));

    /// <summary>Records a promotion. Null forgets the last one.</summary>
    public void Record(ReplicationSource? from)
    {
        _from = from;
        context.State.IsUnwrittenSincePromotion = from is not null;
    }

    public void OnDataReplaced() => context.State.IsUnwrittenSincePromotion = false;

    public void Save(RdbExtras extras)
    {
        if (_from is { } from)
            extras.Add(Field, ByteText.Encode($"{(HasWrites ? 1 : 0)}{from.Format()}"));
    }

    public void Restore(RdbExtras extras)
    {
        string? text = extras.Find(Field) is { } bytes ? ByteText.Decode(bytes) : null;
        if (text is not (null or ['0' or '1', ..]))
            throw new FormatException($"{Field} has an unknown format");

        _from = text is null ? null : ReplicationSource.Parse(text[1..]);
        context.State.IsUnwrittenSincePromotion = text is ['0', ..];
    }
}
