using System.Text;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The replicated state of the cluster as a replica of an upstream Redis (the source). The choice of source, its RDB
/// file and its commands all arrive as log entries. Every node therefore knows the applied offset, and a new leader
/// resumes from there without applying anything twice. Apply thread only, except where a method or property is
/// documented otherwise.
/// </summary>
/// <remarks>
/// A full sync takes the entries FullSyncStarted, FullSyncChunk (many) and FullSyncCompleted. Each node loads the
/// chunks into separate databases, the "copy", which replace its data at the end. Commands entries follow. A Refused
/// entry, an unusable copy or a failed command stops replication by setting a StopReason.
/// </remarks>
internal sealed class SourceState(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-source";
    private const int QuickPayloadLimit = 4 * 1024;

    private readonly SourceCommands _commands = new(context);

    // Holds the copy during a full sync. Its Adopt swaps the copy in, or returns the reason why it cannot.
    private readonly DataReplacement _replacement = DataReplacement.Of(context);
    private readonly ExactCopy _exactCopy = ExactCopy.Of(context);
    private readonly PromotionState _promotion = PromotionState.Of(context);
    private volatile ReplicationSource? _source;

    // A copy whose full sync has completed, but which did not fit in this node's memory.
    private volatile IncomingCopy? _unloadedCopy;

    /// <summary>The upstream Redis; null if there is none, and clients may write. Thread-safe.</summary>
    public ReplicationSource? Source
    {
        get => _source;
        private set
        {
            context.State.IsReplica = value is not null;
            bool hasChanged = _source?.SourceId != value?.SourceId || _source?.StopReason != value?.StopReason;
            _source = value;
            if (hasChanged)
                Changed?.Invoke();
        }
    }

    /// <summary>Raised when the source is set, replaced or removed, or replication from it has failed.</summary>
    public event Action? Changed;

    /// <summary>Raised when the leader withdraws a completed full sync: see <see cref="AwaitsWithdrawal"/>.</summary>
    public event Action? CopyWithdrawn;

    /// <summary>
    /// Whether this node has applied the end of a full sync, but lacked the memory to load the copy. Thread-safe.
    /// </summary>
    /// <remarks>
    /// This happens only below the group version CheckedFullSyncs, where a leader of an earlier release may complete a
    /// sync without having loaded the copy itself. The next replication entry decides what follows. If no node could
    /// load the copy, that entry is a new leader's Refused, which cancels (withdraws) the sync. Any other entry means
    /// that the cluster may have used the copy, and therefore stops this node.
    /// </remarks>
    public bool AwaitsWithdrawal => _unloadedCopy is { } copy && copy == _replacement.Copy;

    public static SourceState Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new SourceState(owner));

    /// <summary>REPLICAOF host port.</summary>
    public void Follow(string host, int port)
    {
        ThrowIfCopyIsMissing();
        _replacement.DropCopy();
        _exactCopy.IsExact = false;
        context.State.Waiting.UnblockAll();
        Source = new ReplicationSource(context.Step.Entry.Index, host, port);
    }

    /// <summary>REPLICAOF NO ONE: keeps the data and makes it writable.</summary>
    /// <remarks>
    /// There is only one stream for Redis replicas, so those that follow the cluster already need a full sync if it
    /// continues the source's stream. They keep theirs, unless the source itself asks to follow (PSYNC FAILOVER).
    /// </remarks>
    public void End() => Promote(continuesStream: !context.State.FeedsReplicas);

    /// <summary>
    /// Whether a replication entry is cheap enough to be applied inline on a network thread, instead of on the
    /// dedicated apply thread.
    /// </summary>
    public bool IsQuick(ReadOnlySpan<byte> payload) => SourcePayload.StepOf(payload) switch
    {
        // A copy is full while chunks arrive faster than they are parsed.
        SourceStep.FullSyncChunk => _replacement.Copy is not { IsFull: true },
        SourceStep.Commands => payload.Length < QuickPayloadLimit,
        SourceStep.FullSyncCompleted => false,
        _ => true,
    };

    /// <summary>Applies a replication entry (<see cref="SourcePayload"/>).</summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        (long sourceId, long offset) = SourcePayload.PositionOf(payload);
        if (_source is not { StopReason: "" } source || source.SourceId != sourceId)
            return; // the entry was proposed for a source that has since been abandoned

        ReadOnlySpan<byte> bytes = payload[SourcePayload.HeaderSize..];
        bool isWithdrawal = AwaitsWithdrawal && SourcePayload.StepOf(payload) == SourceStep.Refused
            && ByteText.Decode(bytes).StartsWith(SourceAdmission.CopyTooLarge, StringComparison.Ordinal);
        if (!isWithdrawal)
            ThrowIfCopyIsMissing();

        switch (SourcePayload.StepOf(payload))
        {
            case SourceStep.FullSyncStarted:
                _replacement.BeginCopy();
                break;
            case SourceStep.FullSyncChunk:
                _replacement.Copy?.Add(bytes);
                break;
            case SourceStep.FullSyncAborted:
                _replacement.DropCopy();
                break;
            case SourceStep.FullSyncCompleted:
                CompleteFullSync(source, replicationId: bytes, offset);
                break;

            // Commands at any other offset do not continue the applied stream, and are ignored.
            case SourceStep.Commands when offset == source.Offset:
                Source = _commands.Run(source, bytes);
                break;
            case SourceStep.ReplicationIdChanged:
                Source = source with { ReplicationId = Encoding.ASCII.GetString(bytes) };
                break;

            // The source itself replicates from this cluster.
            case SourceStep.LoopDetected:
                End();
                break;
            case SourceStep.Promoted when source.IsAt(Encoding.ASCII.GetString(bytes), offset):
                Promote(continuesStream: true);
                break;
            case SourceStep.Refused:
                _replacement.DropCopy();
                Source = source with { StopReason = ByteText.Decode(bytes) };
                if (isWithdrawal)
                    CopyWithdrawn?.Invoke();

                break;
        }
    }

    public void Save(RdbExtras extras)
    {
        if (_source is { } source)
            extras.Add(Field, ByteText.Encode(source.Format()));
    }

    public void Restore(RdbExtras extras)
    {
        _replacement.DropCopy();
        Source = extras.Find(Field) is { } bytes ? ReplicationSource.Parse(ByteText.Decode(bytes)) : null;
    }

    private void Promote(bool continuesStream)
    {
        ThrowIfCopyIsMissing();
        _replacement.DropCopy();
        if (_source is { ReplicationId.Length: > 0 } source && context.Version >= GroupVersion.Promotions)
        {
            _promotion.Record(source);

            // A command that has stopped replication may have run in part.
            if (continuesStream && _exactCopy.IsExact && source.StopReason.Length == 0)
                ReplicaFeed.Of(context).Continue(source.ReplicationId, source.Offset);
        }
        else if (_source is not null && _promotion.From is null && context.Version >= GroupVersion.AbandonedCopies)
        {
            _promotion.Record(_source); // its Sentinels know the cluster from the start of the copy
        }

        _exactCopy.IsExact = false;
        Source = null;
    }

    private void CompleteFullSync(ReplicationSource source, ReadOnlySpan<byte> replicationId, long offset)
    {
        if (_replacement.Copy is not { } copy)
            return;

        // TryFinish loads the rest of the copy, and fails for lack of memory.
        bool mayBeWithdrawn = context.Version < GroupVersion.CheckedFullSyncs;
        if (mayBeWithdrawn && !copy.TryFinish())
        {
            _unloadedCopy = copy;
            return;
        }

        string? refusal = _replacement.Adopt(copy);
        if (refusal is null && context.Version >= GroupVersion.Promotions)
        {
            _promotion.Record(null);

            // A Redis that is too old to load this server's snapshots would also skip some commands of its stream.
            _exactCopy.IsExact = copy.FileVersion >= RdbFormat.Version;
        }

        _replacement.DropCopy();
        Source = refusal is null
            ? source with { ReplicationId = Encoding.ASCII.GetString(replicationId), Offset = offset, Database = 0 }
            : source with { StopReason = refusal };
    }

    private void ThrowIfCopyIsMissing()
    {
        if (AwaitsWithdrawal)
            throw new InsufficientMemoryException("The copy of the upstream Redis does not fit in memory");
    }
}
