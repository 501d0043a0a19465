using System.Buffers.Binary;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The storage operations of a node, with a record of what was reported durable and what was started since.
/// </summary>
internal sealed class StorageNode
{
    private const string Folder = "/data";
    private const string SnapshotName = "dump.rdb";
    private const int SnapshotBytes = 3000;

    public static readonly RaftLogOptions Options = new()
    {
        ClusterId = "c",
        NodeId = 1,
        FileName = "log",
        SegmentBytes = RaftLogOptions.MinSegmentBytes,
        MaxCacheBytes = 400,
        MaxFillRate = long.MaxValue,
        HasThread = false,
    };

    private readonly FaultyDisk _disk;
    private readonly RaftLogOptions _options;
    private readonly List<Action> _waiting = [];
    private bool _defers;
    private (EntryId Last, SnapshotStream File)? _begun;
    private DataDirectory _directory;
    private MetadataFile _metadata;
    private RaftLog _log;
    private SnapshotStore _snapshots;

    /// <param name="disk">Its disk.</param>
    /// <param name="fillsFiles">Whether log files are preallocated, or grow as they are written.</param>
    public StorageNode(FaultyDisk disk, bool fillsFiles = true)
    {
        _disk = disk;
        _options = Options with { MaxFillRate = fillsFiles ? long.MaxValue : 0, Schedule = Schedule };
        Open();
    }

    /// <summary>The last log state reported durable, followed by all later states.</summary>
    public List<LogState> States { get; } = [LogState.Empty];

    /// <summary>The last saved term and vote, followed by all later ones.</summary>
    public List<(long Term, int Vote)> Votes { get; } = [(0, 0)];

    /// <summary>The last committed snapshot, followed by all later ones.</summary>
    public List<EntryId> Snapshots { get; } = [EntryId.None];

    public RaftLog Log => _log;

    public Exception? Failure { get; private set; }

    private LogState State => States[^1];

    public static LogEntry Entry(EntryId id, int size)
    {
        byte[] payload = new byte[size];
        new Random((int)((id.Term * 1000) + id.Index)).NextBytes(payload);
        return new LogEntry(id, (EntryType)(id.Index % 3), (id.Term * 1_000_000) + id.Index, payload);
    }

    /// <summary>Treats the current disk content as reported durable.</summary>
    public void Accept()
    {
        Keep(States, LogState.Of(_log));
        Keep(Votes, (_metadata.Current.Term, _metadata.Current.VotedFor));
        Keep(Snapshots, ReadSnapshot());
    }

    /// <summary>Aligns the log with the snapshot on disk, as a server does at startup.</summary>
    public void CatchUp()
    {
        EntryId snapshot = Snapshots[^1];
        if (snapshot.Index <= State.Base.Index)
            return;

        if (snapshot.Index <= State.Last.Index && State.IdAt(snapshot.Index) == snapshot)
        {
            States.Add(State.CompactThrough(snapshot));
            _log.CompactThrough(snapshot);
        }
        else
        {
            States.Add(new LogState(snapshot, []));
            _log.ResetTo(snapshot);
        }
    }

    /// <summary>
    /// Describes how the recovered disk violates the guarantees given to <paramref name="former"/>, or returns null.
    /// </summary>
    public string? FindViolation(StorageNode former)
    {
        LogState found = LogState.Of(_log);
        EntryId snapshot = ReadSnapshot();
        (long, int) vote = (_metadata.Current.Term, _metadata.Current.VotedFor);
        return !former.States.Contains(found) ? $"The log is {found}, not one of\n{string.Join('\n', former.States)}"
            : !former.Votes.Contains(vote) ? $"The vote is {vote}, not one of {string.Join(' ', former.Votes)}"
            : !former.Snapshots.Contains(snapshot)
                ? $"The snapshot is {snapshot}, not one of {string.Join(' ', former.Snapshots)}"
            : found.Base.Index > snapshot.Index
                ? $"The log begins after {found.Base}, but the snapshot ends at {snapshot}"
            : null;
    }

    public void Run(IEnumerable<Operation> workload)
    {
        foreach (Operation operation in workload)
            Run(operation);
    }

    public void Run(Operation operation)
    {
        switch (operation.Verb)
        {
            case Verb.Append:
                Append(operation.Count, operation.Size);
                break;
            case Verb.Truncate:
                Truncate(operation.Count);
                break;
            case Verb.Snapshot:
                BeginSnapshot(operation.Count);
                EndSnapshot();
                break;
            case Verb.BeginSnapshot:
                BeginSnapshot(operation.Count);
                break;
            case Verb.EndSnapshot:
                EndSnapshot();
                break;
            case Verb.BeginReceive:
                _snapshots.StoreChunk(new SnapshotId(State.Last, SnapshotBytes, 0), 0, new byte[100]);
                break;
            case Verb.Defer:
                _defers = true;
                break;
            case Verb.Background:
                RunWaiting(operation.Count, operation.Size);
                break;
            case Verb.LowSpace:
                _disk.ReportedFreeBytes = operation.Count == 0 ? null : 7 * Options.SegmentBytes;
                _log.LookForRoom();
                break;
            case Verb.Receive:
                ReceiveSnapshot(new EntryId(State.Last.Term + 1, State.Last.Index + operation.Count));
                break;
            case Verb.Sync:
                Sync();
                break;
            case Verb.Idle:
                Sync();
                _log.Syncer.MarkIdle();
                break;
            case Verb.Vote:
                Vote(operation.Count);
                break;
            case Verb.Restart:
                _log.Dispose();
                Keep(States, State);
                _snapshots.Dispose();
                CommitTooLate();
                _metadata.Dispose();
                _directory.Dispose();
                Open();
                Expect(LogState.Of(_log).Equals(State), "A clean restart changed the log.");
                Expect(_log.Warnings.Count == 0, "A clean restart gave a warning.");
                break;
            case Verb.Kill:
                Kill();
                break;
            default:
                throw new ArgumentOutOfRangeException(nameof(operation), operation, null);
        }
    }

    [System.Diagnostics.CodeAnalysis.MemberNotNull(nameof(_directory), nameof(_metadata), nameof(_log),
        nameof(_snapshots))]
    private void Open()
    {
        _directory = DataDirectory.Open(Folder, _disk);
        _metadata = MetadataFile.Open(_directory);
        _snapshots = SnapshotStore.Open(_directory, SnapshotName);
        _log = RaftLog.Open(_directory, _options);
        _log.Failed = e => Failure = e;
    }

    private void Append(int count, int size)
    {
        for (int i = 0; i < count; i++)
        {
            // Terms rise, so that an entry written again after a truncation differs from the one before.
            EntryId id = new(Math.Max(State.Last.Term, _metadata.Current.Term) + (i == 0 ? 1 : 0),
                State.Last.Index + 1);
            LogEntry entry = Entry(id, size + (i % 5));
            States.Add(State.Append(entry));
            _log.Append(entry);
        }
    }

    private void Truncate(int count)
    {
        long committed = Math.Max(State.Base.Index, _begun?.Last.Index ?? 0);
        long first = Math.Max(State.Last.Index - count, committed) + 1;
        States.Add(State.TruncateFrom(first));
        _log.TruncateFrom(first);
    }

    private void Schedule(Action work)
    {
        if (_defers)
            _waiting.Add(work);
        else
            work();
    }

    /// <summary>The work may be of a log that has been closed since.</summary>
    private void RunWaiting(int number, int failingStep)
    {
        if (_waiting.Count == 0)
            return;

        Action work = _waiting[number % _waiting.Count];
        _waiting.RemoveAt(number % _waiting.Count);
        _disk.FailAt = failingStep == 0 ? 0 : _disk.Steps + failingStep;
        work();
        _disk.FailAt = 0;
        Expect(LogState.Of(_log).Equals(State), "Background work changed the log.");
    }

    private void BeginSnapshot(int kept)
    {
        EndSnapshot();
        Sync(); // applied entries are committed, so the only node must have them
        EntryId id = State.IdAt(Math.Max(State.Last.Index - kept, State.Base.Index));
        if (id == State.Base || id.Index < Snapshots[^1].Index) // a crash may have undone the compaction
            return;

        _begun = (id, _snapshots.Create(id));
        WriteContent(_begun.Value.File, id);
        _begun.Value.File.Flush();
    }

    private void EndSnapshot()
    {
        if (_begun is not (EntryId id, SnapshotStream file))
            return;

        _begun = null;
        bool isLatest = id.Index >= Snapshots[^1].Index;
        if (isLatest)
            Snapshots.Add(id);

        using (file)
            Expect(file.Commit(0) is not null == isLatest, $"Snapshot {id} is committed after {Snapshots[^1]}.");

        Keep(Snapshots, Snapshots[^1]);
        CheckLatestSnapshot();
        if (id.Index > State.Base.Index)
        {
            States.Add(State.CompactThrough(id));
            _log.CompactThrough(id);
        }
    }

    /// <summary>Once the store is closed, the directory may belong to another process.</summary>
    private void CommitTooLate()
    {
        using SnapshotStream? file = _begun?.File;
        _begun = null;
        try
        {
            Expect(file?.Commit(0) is null, "A closed store commits a snapshot.");
        }
        catch (StorageException)
        {
            // The expected refusal.
        }
    }

    private void CheckLatestSnapshot()
    {
        using MemoryStream sent = new(_snapshots.ReadChunk(_snapshots.Id, 0, SnapshotBytes).ToArray());
        Expect(ReadSnapshot() == Snapshots[^1] && ReadContent(sent) == Snapshots[^1], "Another snapshot is read.");
    }

    private void ReceiveSnapshot(EntryId last)
    {
        using MemoryStream content = new();
        WriteContent(content, last);
        SnapshotId id = new(last, content.Length, 7);
        Snapshots.Add(last);
        for (int offset = 0; offset < content.Length; offset += 1000)
        {
            _snapshots.StoreChunk(id, offset,
                content.GetBuffer().AsSpan(offset, (int)Math.Min(1000, content.Length - offset)));
        }

        using (Stream received = _snapshots.OpenReceived(id))
            Expect(ReadContent(received) == last, "The snapshot received is not the one that was sent.");

        if (_snapshots.Install(id))
            Keep(Snapshots, last);

        CheckLatestSnapshot();
        States.Add(new LogState(last, []));
        _log.ResetTo(last);
    }

    private void Sync()
    {
        int states = States.Count - 1;
        if (_log.Syncer.SyncOnce())
        {
            States.RemoveRange(0, states);
            Expect(_log.Durable == State.Last, $"Durable is {_log.Durable} after a sync of {State.Last}.");
        }

        _log.ReleaseApplied(State.Last.Index);
    }

    private void Vote(int candidate)
    {
        (long Term, int Vote) next = (Votes[^1].Term + 1, candidate);
        Votes.Add(next);
        _metadata.Save(_metadata.Current with { Term = next.Term, VotedFor = next.Vote });
        Keep(Votes, next);
    }

    private void Kill()
    {
        StorageNode former = this;
        _disk.Restart();
        _waiting.Clear();
        _begun = null;
        Open();
        Expect(FindViolation(former) is null, FindViolation(former) ?? "");
        Accept();
    }

    private EntryId ReadSnapshot()
    {
        if (!_snapshots.Exists)
            return EntryId.None;

        using Stream content = _snapshots.OpenRead();
        return ReadContent(content);
    }

    private static void WriteContent(Stream stream, EntryId id)
    {
        byte[] bytes = new byte[SnapshotBytes];
        new Random((int)id.Index).NextBytes(bytes);
        BinaryPrimitives.WriteInt64LittleEndian(bytes, id.Term);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(8), id.Index);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(2996), Crc32C.Of(bytes.AsSpan(0, 2996)));
        stream.Write(bytes);
    }

    private static EntryId ReadContent(Stream stream)
    {
        byte[] bytes = new byte[SnapshotBytes];
        stream.ReadExactly(bytes);
        Expect(stream.ReadByte() < 0, "The snapshot is too long.");
        Expect(
            BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(2996)) == Crc32C.Of(bytes.AsSpan(0, 2996)),
            "The snapshot is damaged.");
        return new EntryId(
            BinaryPrimitives.ReadInt64LittleEndian(bytes), BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(8)));
    }

    private static void Keep<T>(List<T> list, T only)
    {
        list.Clear();
        list.Add(only);
    }

    private static void Expect(bool holds, string otherwise)
    {
        if (!holds)
            throw new InvalidOperationException(otherwise);
    }
}
