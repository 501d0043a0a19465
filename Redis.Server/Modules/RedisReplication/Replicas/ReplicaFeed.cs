using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The replication stream (the feed) for external Redis replicas. It is a deterministic function of the log, so every
/// node has the same replication id and offsets, and a replica can resume at any node. Apply thread only, except for
/// the backlog.
/// </summary>
/// <remarks>
/// The feed is produced only while a lease lasts. Nodes that have replicas renew the lease through log entries. Without
/// replicas the lease expires, and the feed costs nothing.
/// </remarks>
internal sealed class ReplicaFeed(CommandContext context) : ISnapshotPart
{
    /// <summary>
    /// How long the feed continues after a promotion or the last renewal, so that replicas can connect with a partial
    /// resync. A promotion's entry does not carry it, so a change needs a group version.
    /// </summary>
    public const long LeaseMilliseconds = 3600_000;

    // The auxiliary RDB field in which snapshots store the feed's state, as "id offset leaseEnd".
    private const string Field = "raft-replica-feed";

    // The field with Backlog.Predecessor, as "id offset".
    private const string PredecessorField = "raft-replica-feed-predecessor";

    // After the RDB file, a full sync may send commands for state that has no common RDB encoding, such as the expiries
    // of hash fields (FullSyncSupplement). Those commands use the offsets just below the snapshot's offset, so the feed
    // starts far above 0, unless it continues the offsets of a former master.
    private const long FirstOffset = 1_000_000_000_000;

    private const int ReplicationIdSize = 20;

    private readonly OffsetIndex _offsets = new();
    // Reports what each log entry has changed, as commands that a replica can replay. Its Recorder is not null while
    // the feed runs, because subscribing to EntryApplied creates it.
    private readonly EffectStream _effects = EffectStream.Of(context);

    // Whether only a part of the current entry's effects has been appended so far.
    private bool _isWithinEntry;
    private long _leaseEnd;

    /// <summary>The retained part of the stream.</summary>
    public Backlog Backlog { get; } = new();

    private bool IsRunning { get => context.State.FeedsReplicas; set => context.State.FeedsReplicas = value; }

    // Whether the group version lets a full sync send commands after the RDB file (see FirstOffset).
    private bool HasSupplements => context.Version >= GroupVersion.ReplicatedFieldExpiries;

    public static ReplicaFeed Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new ReplicaFeed(owner));

    /// <summary>The replication offset after a recent log entry.</summary>
    public long OffsetAt(long index) => _offsets.At(index);

    /// <summary>
    /// Applies a lease entry (<see cref="FeedPayload"/>): starts the feed or renews its lease, and asks the replicas to
    /// acknowledge their offsets.
    /// </summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        (long leaseEnd, string replicationId) = FeedPayload.Read(payload);
        if (!IsRunning)
            Begin(replicationId, HasSupplements ? FirstOffset : 0, leaseEnd);
        else if (FeedPayload.RaisesOffsets(payload) && Backlog.End < FirstOffset)
            ForceFullResync();

        _leaseEnd = Math.Max(_leaseEnd, leaseEnd);
        _effects.Recorder!.RequestAcknowledgement();
    }

    /// <summary>
    /// Starts the feed where the stream of a former master ends, so that this master and its replicas need no full
    /// sync. The feed gets a new id, because the former master may go on with other writes under the old one.
    /// </summary>
    public void Continue(string formerId, long offset)
    {
        // The entry's time distinguishes two clusters that have followed the same master.
        EntryPosition entry = context.Step.Entry;
        string seed = FormattableString.Invariant($"{formerId} {offset} {entry.Term} {entry.Index} {context.Now}");
        string replicationId = DeriveId(Encoding.ASCII.GetBytes(seed));
        Begin(replicationId, offset, context.Now + LeaseMilliseconds, new StreamPosition(formerId, offset));

        // The replicas still have the database selected that the former master used last.
        Backlog.Append("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"u8);
        _offsets.Add(entry.Index, Backlog.End);
    }

    /// <summary>
    /// Called when a rolling upgrade raises the group version. Older releases did not replicate the expiries of hash
    /// fields. A feed that such a release started has offsets below <see cref="FirstOffset"/>. The replicas of such a
    /// feed need a full resync to get the missing expiries.
    /// </summary>
    public void OnVersionRaised(int former)
    {
        if (former < GroupVersion.Promotions && Backlog.End < FirstOffset && HasSupplements)
            ForceFullResync();
    }

    /// <summary>
    /// Switches to a new replication id, derived from the log, so that all replicas do a full resync.
    /// </summary>
    public void ForceFullResync()
    {
        if (IsRunning)
        {
            byte[] seed = [.. Encoding.ASCII.GetBytes(Backlog.ReplicationId),
                .. BitConverter.GetBytes(BinaryPrimitives.ReverseEndianness(context.Step.Entry.Index))];
            long offset = HasSupplements ? Math.Max(Backlog.End, FirstOffset) : Backlog.End;
            Begin(DeriveId(seed), offset, _leaseEnd);
        }
    }

    public void Save(RdbExtras extras)
    {
        if (IsRunning)
        {
            string position =
                string.Create(CultureInfo.InvariantCulture, $"{Backlog.ReplicationId} {Backlog.End} {_leaseEnd}");
            extras.Add(Field, Encoding.ASCII.GetBytes(position));
        }

        if (Backlog.Predecessor is var (formerId, offset))
            extras.Add(PredecessorField, Encoding.ASCII.GetBytes(FormattableString.Invariant($"{formerId} {offset}")));
    }

    public void Restore(RdbExtras extras)
    {
        if (Find(extras) is var (replicationId, offset, leaseEnd))
            Begin(replicationId, offset, leaseEnd, FindPredecessor(extras));
        else
            End();
    }

    /// <summary>
    /// Reads the feed's state from a snapshot; null if the feed was not running. Until is the end of the lease.
    /// </summary>
    public static (string ReplicationId, long Offset, long Until)? Find(RdbExtras extras)
    {
        if (extras.Find(Field) is not { } bytes)
            return null;

        return Encoding.ASCII.GetString(bytes).Split(' ') is [var replicationId, var offset, var leaseEnd]
            ? (replicationId, long.Parse(offset, CultureInfo.InvariantCulture),
                long.Parse(leaseEnd, CultureInfo.InvariantCulture))
            : throw new FormatException("The snapshot does not say where it stands in the replicas' feed");
    }

    private static StreamPosition? FindPredecessor(RdbExtras extras)
    {
        if (extras.Find(PredecessorField) is not { } bytes)
            return null;

        return Encoding.ASCII.GetString(bytes).Split(' ') is [var replicationId, var offset]
            ? new StreamPosition(replicationId, long.Parse(offset, CultureInfo.InvariantCulture))
            : throw new FormatException("The snapshot does not say which stream the replicas' feed continues");
    }

    private static string DeriveId(byte[] seed) =>
        Convert.ToHexStringLower(SHA256.HashData(seed).AsSpan(0, ReplicationIdSize));

    private void Begin(string replicationId, long offset, long leaseEnd, StreamPosition? predecessor = null)
    {
        if (!IsRunning)
        {
            IsRunning = true;
            _effects.EntryBeginning += EndIfExpired;
            _effects.EntryApplied += Append;
        }

        _leaseEnd = leaseEnd;
        _offsets.Clear();
        _isWithinEntry = false;
        _effects.Recorder!.Output.Clear();
        Backlog.Begin(replicationId, offset, predecessor);
    }

    private void End()
    {
        if (IsRunning)
        {
            IsRunning = false;
            _effects.EntryBeginning -= EndIfExpired;
            _effects.EntryApplied -= Append;
            Backlog.Begin("", 0);
        }
    }

    private void EndIfExpired()
    {
        if (context.Now > _leaseEnd)
            End();
    }

    /// <summary>
    /// Appends an entry's effects, as a transaction if there are several, so that replicas apply them atomically too.
    /// Long effects arrive in several calls: the first writes MULTI, and the last writes EXEC.
    /// </summary>
    private void Append(ReadOnlySpan<byte> commands)
    {
        // Count covers the whole entry so far, and exceeds 1 before any part is sent, so all parts agree on this.
        bool isTransaction = _effects.Recorder!.Output.Count > 1;
        if (isTransaction && !_isWithinEntry)
            Backlog.Append("*1\r\n$5\r\nMULTI\r\n"u8);

        Backlog.Append(commands);
        _isWithinEntry = _effects.IsPartial;
        if (_isWithinEntry)
        {
            Backlog.WakeReaders();
            return;
        }

        if (isTransaction)
            Backlog.Append("*1\r\n$4\r\nEXEC\r\n"u8);

        Backlog.WakeReaders();
        _offsets.Add(context.Step.Entry.Index, Backlog.End);
    }
}
