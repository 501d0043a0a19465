using Raft.Core.Codec;

namespace Raft.Core.Simple;

/// <summary>
/// What a node must remember: its cluster, term, vote, snapshot and log. All changes of a batch are in one record, so a
/// crash keeps all or none of them.
/// </summary>
internal sealed class StoredState
{
    /// <summary>Node id, cluster id, term, vote, and the index of the first entry.</summary>
    public const int MinBodySize = 4 + 8 + 8 + 4 + 8;

    // The largest sector of a disk.
    private const int SectorSize = 4096;

    // Without snapshots, padding counts against the limit of the stored bytes for good. So beyond this much, it waits
    // for a long pause, and a command every few seconds does not fill the storage with it.
    private const long MaxPromptPadding = 64 << 20;
    private static readonly TimeSpan LongPause = TimeSpan.FromMinutes(10);

    private readonly RecordChain _records = new();
    private (long ClusterId, long Term, int VotedFor) _persisted;
    private RaftSnapshot? _restored;

    // The last run may have ended between a write and its sync. So each run persists before it relies on what it read.
    private bool _hasPersisted;

    // Damage in the last record looks like a torn append. So an idle node seals its latest changes with a record that
    // has none. That takes a call of its own, because a crash may tear any part of one append.
    private TimeSpan _sealAt = TimeSpan.MaxValue;

    // A damaged sector would destroy the seal together with the changes. So a sector of zeros precedes a seal.
    private TimeSpan _padAt = TimeSpan.MaxValue;

    public StoredState(int nodeId, ReadOnlySpan<byte> stored, Random random)
    {
        NodeId = nodeId;
        Length = stored.Length;
        for (int end = 0; _records.TryRead(stored, ref end, out ReadOnlySpan<byte> body, out bool hasSnapshot);)
            Replay(new ByteReader(body, 0), hasSnapshot);

        if (_records.StoreId == 0)
        {
            // The first record has no commands, so the store id is known before any bytes that could imitate a record.
            _records.StoreId = random.NextInt64(1, long.MaxValue);
            Write(first: 1, snapshot: null);
        }

        ClusterId = _persisted.ClusterId;
        Restart = new RaftRestart(_records.StoreId, _persisted.Term, _persisted.VotedFor, _restored);
    }

    public int NodeId { get; }

    /// <summary>The founder's store id, or a random id after a recovery; 0 while there is no cluster.</summary>
    public long ClusterId { get; set; }

    /// <summary>How many bytes the host has stored.</summary>
    public long Length { get; private set; }

    /// <summary>How many of those bytes only keep seals apart from the records before them.</summary>
    public long Padding => _records.Padding;

    public RaftRestart Restart { get; }

    public MemoryLog Log { get; } = new();

    public PayloadBlocks Payloads { get; } = new();

    /// <summary>The latest snapshot: a zero, because Raft takes no empty snapshot, and the host's state.</summary>
    public byte[] Image { get; private set; } = [];

    public SnapshotId ImageId { get; private set; }

    public static SnapshotId IdOf(EntryId last, byte[] image) => new(last, image.Length, Crc32C.Of(image));

    public void SetImage(EntryId last, byte[] image)
    {
        Image = image;
        ImageId = IdOf(last, image);
    }

    public void Persist(
        ISimpleRaftHost host, RaftState state, long firstChanged, bool hasNewSnapshot, TimeSpan sealDelay)
    {
        (long, long, int) current = (ClusterId, state.Term, state.VotedFor);
        bool hasChanged = hasNewSnapshot || firstChanged <= Log.Last.Index || current != _persisted;
        if (_hasPersisted && !hasChanged && state.Now < _sealAt)
            return;

        _persisted = current;
        if (hasNewSnapshot)
        {
            Write(ImageId.Last.Index + 1, state.Snapshot);
            firstChanged = Log.Last.Index + 1; // with a record after it, a damaged snapshot never looks like a torn end
            Length = 0;
            _records.Padding = 0;
        }

        // The last run may have ended before it sealed its changes.
        if (hasChanged || (!_hasPersisted && ClusterId != 0))
            ScheduleSeal(state.Now, sealDelay);
        else
            PrepareSeal(state.Now);

        Write(firstChanged, snapshot: null);
        host.Persist(_records.Buffer.Written, replace: hasNewSnapshot);
        Length += _records.Buffer.Written.Length;
        _records.Buffer.Clear();
        _hasPersisted = true;
    }

    private void ScheduleSeal(TimeSpan now, TimeSpan delay)
    {
        _sealAt = now + delay;
        _padAt = Padding < MaxPromptPadding ? _sealAt : _sealAt + LongPause;
    }

    // A seal without padding is followed by a second one.
    private void PrepareSeal(TimeSpan now)
    {
        if (now >= _padAt)
        {
            _records.Pad(SectorSize);
            _padAt = TimeSpan.MaxValue;
        }

        _sealAt = _padAt;
    }

    private void Write(long first, RaftSnapshot? snapshot)
    {
        int offset = _records.Begin();
        Reserve(MinBodySize).Put(NodeId).Put(_persisted.ClusterId).Put(_persisted.Term).Put(_persisted.VotedFor)
            .Put(first).End();
        if (snapshot is not null)
        {
            byte[] members = snapshot.Configuration.Encode();
            Reserve(8 + 4 + members.Length + 4 + Image.Length).Put(snapshot.Id.Last.Term)
                .Put(members.Length).Put(members).Put(Image.Length).Put(Image).End();
        }

        for (long index = first, last = Log.Last.Index; index <= last; index++)
        {
            ref readonly LogEntry entry = ref Log.At(index);
            ReadOnlySpan<byte> payload = entry.Payload.Span;
            Reserve(8 + 1 + 4 + payload.Length).Put(entry.Term).Put((byte)entry.Type).Put(payload.Length).Put(payload);
        }

        _records.End(offset, hasSnapshot: snapshot is not null);
    }

    private ByteWriter Reserve(int length) => new(_records.Buffer.Reserve(length));

    private void Replay(ByteReader body, bool hasSnapshot)
    {
        int owner = body.Int();
        if (owner != NodeId)
            throw new InvalidDataException($"The stored bytes belong to node {owner}, and not to node {NodeId}.");

        _persisted = (body.Long(), body.Long(), body.Int());
        long first = body.Long();
        if (hasSnapshot)
        {
            Log.ResetTo(new EntryId(body.Long(), first - 1));
            ClusterConfiguration members = ClusterConfiguration.Decode(body.Take(body.Int()));
            SetImage(Log.Base, body.Take(body.Int()).ToArray());
            _restored = new RaftSnapshot(ImageId, Time: 0, members);
        }

        if (first <= Log.Last.Index)
            Log.TruncateFrom(first);

        for (long index = first; !body.IsAtEnd; index++)
        {
            EntryId id = new(body.Long(), index);
            Log.Append(new LogEntry(id, (EntryType)body.Byte(), Time: 0, Payloads.Copy(body.Take(body.Int()))));
            Payloads.KeepLastCopy();
        }
    }
}
