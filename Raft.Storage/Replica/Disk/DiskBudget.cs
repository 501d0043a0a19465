using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Divides a member's disk space between the log and the next snapshot. Only a snapshot can shorten the log, so a disk
/// with no space for a snapshot would stay full for ever. To prevent that, a snapshot is taken while it still fits, and
/// the leader refuses writes that would leave too little space for the next snapshot.
/// </summary>
/// <remarks>
/// As the free space shrinks, writes are refused in stages, so that the more important ones still find space:
/// <code>
/// free space below      consequence
/// WantedFreeBytes       none yet, but an operator should act
/// RequiredFreeBytes     the disk is "full": entries that add data are refused
/// MinFreeForSnapshot    a snapshot being written is abandoned
/// MinFreeForEntries     all entries are refused
/// MinFreeForLogWrites   the log's own writes fail
/// </code>
/// The disk counts as full according to this estimate:
/// <code>
/// next snapshot     = min(latest snapshot + log, maxSnapshotBytes), doubled if the last attempt failed
/// RequiredFreeBytes = Reserve + next snapshot + the log's growth since the estimate - snapshot bytes already written
/// </code>
/// Methods and properties need the consensus lock unless they are documented as thread-safe.
/// </remarks>
internal sealed class DiskBudget
{
    private const long Megabyte = 1 << 20;

    // A larger size means "unlimited" or "unknown". Adding to it or doubling it could overflow.
    private const long MaxFiniteBytes = long.MaxValue / 2;

    private readonly Func<long> _maxLogBytes;
    private readonly Func<long> _maxSnapshotBytes;
    private readonly FullDiskPolicy _fullDisks;
    private ReplicaFiles? _files;
    private long _diskSize;

    // The last estimate is stored relative to the log's size, so that it grows with the log until the next one.
    private long _requiredMinusLogSize;

    private long _logSizeAtLastCheck;
    private volatile bool _isLimitedByDisk;
    private volatile bool _isFilling;

    // Whether the last attempt to take a snapshot succeeded. If not, twice the space is kept for the next one.
    private bool _hasLastSnapshotSucceeded = true;

    internal DiskBudget(Func<long> maxLogBytes, Func<long> maxSnapshotBytes, TimeProvider time, ILogger logger)
    {
        _maxLogBytes = maxLogBytes;
        _maxSnapshotBytes = maxSnapshotBytes;
        _fullDisks = new FullDiskPolicy(time, logger);
    }

    /// <summary>The log size at which a snapshot is due. Thread-safe.</summary>
    internal long LogLimit => Math.Min(_maxLogBytes(), SpaceForLog);

    /// <summary>
    /// The log size that the disk allows: a third of the space that is left beside two snapshots and the reserve. The
    /// second third is for the next snapshot's growth, and the last for the entries written while it is taken.
    /// Thread-safe.
    /// </summary>
    internal long SpaceForLog => Math.Max(SpaceForCatchUp, MinLogLimit);

    /// <summary>
    /// <see cref="SpaceForLog"/> without its minimum, which a nearly full disk does not have. Entries that are kept for
    /// a follower must not make the leader refuse writes. Thread-safe.
    /// </summary>
    internal long SpaceForCatchUp => SpaceBesideSnapshotsAndReserve() / 3;

    /// <summary>Whether the disk space, and not the configuration, limits the log. Thread-safe.</summary>
    internal bool IsLimitedByDisk => _isLimitedByDisk;

    /// <summary>
    /// Whether disk space limits the log, and the log grew by over 1/64 of that limit since the last check. Checks then
    /// run more often. Thread-safe.
    /// </summary>
    internal bool IsFilling => _isFilling;

    /// <summary>Whether this member's disk is too full for more data. Thread-safe.</summary>
    public bool IsFull => Log.FreeBytes < RequiredFreeBytes;

    /// <summary>
    /// The free space below which an operator should act; 0 before the log is open. It allows for a second snapshot and
    /// for the log's growth. Thread-safe.
    /// </summary>
    public long WantedFreeBytes
    {
        get
        {
            if (_files is not { Log: { } log, Snapshots: var snapshots })
                return 0;

            long forLog = WantedSpaceForLog(snapshots);
            long forSecondSnapshot = snapshots.Size;
            long alreadyOccupied = log.FileSize + log.SpareBytes + snapshots.UnfinishedBytes;
            long stillWanted = forSecondSnapshot + forLog - alreadyOccupied;
            return Math.Max(2 * Reserve, Math.Max(stillWanted, RequiredFreeBytes));
        }
    }

    /// <summary>The largest entry with data that the leader may append, by the last estimate.</summary>
    internal long SpaceForData => _fullDisks.HasMajorityWithSpace ? Log.FreeBytes - RequiredFreeBytes : 0;

    /// <summary>The safety margin of free space: a sixteenth of the disk, between 1 and 64 MB.</summary>
    private long Reserve => Math.Clamp(_diskSize / 16, Megabyte, 64 * Megabyte);

    private long MinFreeForSnapshot => Reserve / 2;

    private long MinFreeForEntries => Reserve / 4;

    private long MinFreeForLogWrites => Reserve / 8;

    private long MinLogLimit => Reserve / 2;

    /// <summary>The free space below which the disk is full. The class's remarks give the formula.</summary>
    private long RequiredFreeBytes => ReserveAndNextSnapshot - _files!.Snapshots.UnfinishedBytes;

    /// <summary>The result of EstimateRequiredSpace, plus what the log has grown by since.</summary>
    private long ReserveAndNextSnapshot => Volatile.Read(ref _requiredMinusLogSize) + Log.FileSize;

    private RaftLog Log => _files!.Log!;

    /// <summary>Measures the disk that holds the files. Called before the log is opened.</summary>
    internal void Attach(ReplicaFiles files)
    {
        _files = files;
        _diskSize = files.DiskSize;
        files.Snapshots.Reserve = MinFreeForSnapshot;
    }

    /// <summary>
    /// Adapts the log's settings to the attached disk. A small disk gets small segments, because the log frees space
    /// only by deleting entire segments.
    /// </summary>
    internal RaftLogOptions FitToDisk(RaftLogOptions log) => log with
    {
        SegmentBytes = (int)Math.Clamp(_diskSize / 32, Megabyte, log.SegmentBytes),
        Reserve = MinFreeForLogWrites,
    };

    /// <summary>
    /// Whether the leader may append an entry of this size that can make the state grow. If the entry seems not to fit,
    /// the next snapshot's size is first estimated again.
    /// </summary>
    public bool HasSpaceForData(long bytes)
    {
        if (!_fullDisks.HasMajorityWithSpace)
            return false;

        if (Log.FreeBytes - bytes >= RequiredFreeBytes)
            return true;

        EstimateRequiredSpace(); // recent entries may have replaced data, instead of adding to it
        return Log.FreeBytes - bytes >= RequiredFreeBytes;
    }

    /// <summary>Whether the leader may append an entry of this size that adds no data, such as a deletion.</summary>
    public bool HasSpaceForChanges(long bytes) => Log.FreeBytes - bytes >= MinFreeForEntries;

    /// <summary>
    /// Whether the leader may append an entry whose effect is unknown. Small ones count as adding no data.
    /// </summary>
    public bool HasSpaceFor(int bytes)
    {
        const int small = 1024;
        return bytes <= small ? HasSpaceForChanges(bytes) : HasSpaceForData(bytes);
    }

    internal bool IsFullAt(int member) => _fullDisks.IsFullAt(member);

    internal void Record(int member, bool isFull) => _fullDisks.Record(member, isFull);

    /// <summary>
    /// Called periodically: measures the space, logs changes, and lets a leader with a full disk transfer leadership.
    /// </summary>
    /// <param name="server">This member's server.</param>
    /// <param name="acknowledgers">Knows which members could take over.</param>
    /// <param name="canSnapshot">
    /// False if the last attempt to take a snapshot failed. This forbids no snapshot, but doubles the space kept for
    /// it.
    /// </param>
    internal void Check(RaftServer server, Acknowledgers acknowledgers, bool canSnapshot)
    {
        _hasLastSnapshotSucceeded = canSnapshot;
        EstimateRequiredSpace();
        MeasureLogGrowth();
        _fullDisks.Check(server, acknowledgers, _files!, IsFull);
    }

    /// <summary>
    /// Reports a new snapshot to Raft, which then compacts the log. Raft normally keeps a tail of the log. This method
    /// temporarily changes the server's options, so that the tail fits on the disk.
    /// </summary>
    /// <param name="server">This member's server.</param>
    /// <param name="id">The new snapshot.</param>
    /// <param name="keepsTail">False to keep no entries for lagging followers.</param>
    /// <param name="retained">
    /// The number of entries that an outside reader, such as an archiver, still needs. They are kept too, up to half of
    /// <see cref="LogLimit"/>.
    /// </param>
    /// <returns>Whether the log has kept more than that tail, for a follower that is catching up.</returns>
    internal bool SnapshotTaken(RaftServer server, SnapshotId id, bool keepsTail = true, long retained = 0)
    {
        RaftOptions configured = server.Options;
        RaftOptions limited = LimitKeptEntries(configured, id.Last.Index, keepsTail, retained);
        server.Options = limited;
        server.SnapshotTaken(id);
        server.Options = configured;

        // Raft bounds the entries for such a follower by the snapshot's size, but knows nothing of the disk.
        long tailBase = id.Last.Index - limited.KeptEntries;
        long affordable = keepsTail ? Math.Min(CatchUpLimit(id.Size), SpaceForCatchUp / 4 * 3) : 0;
        if (Log.Base.Index < Math.Min(tailBase, id.Last.Index - Log.CountEntriesThatFit(affordable, id.Last.Index)))
            server.CompactLog(tailBase);

        Log.LookForRoom(); // measures the free space again, and deletes spare segment files if it is low
        _hasLastSnapshotSucceeded = true;
        EstimateRequiredSpace();
        return Log.Base.Index < tailBase;
    }

    /// <summary>
    /// The size to which the log may grow for a follower that needs a snapshot. If its link is faster than the writes,
    /// less than the snapshot's size is written during the transfer. Thread-safe.
    /// </summary>
    internal long CatchUpLimit(long snapshotBytes) => Math.Min(LogLimit + (2 * snapshotBytes), SpaceForCatchUp);

    /// <summary>Returns the options with which a compaction keeps no more entries than the disk can spare.</summary>
    private RaftOptions LimitKeptEntries(RaftOptions options, long snapshotIndex, bool keepsTail, long retained)
    {
        long limit = LogLimit;
        long forFollowers = keepsTail ? CapToBytes(options.KeptEntries, limit / 4) : 0;
        long forOutsideReader = CapToBytes(retained, limit / 2);

        // Raft keeps only what fits both limits. The byte limit is lifted for an outside reader, because it could drop
        // entries that the reader needs. Both counts above already fit on the disk.
        return options with
        {
            KeptEntries = int.CreateSaturating(Math.Max(forFollowers, forOutsideReader)),
            KeptBytes = forOutsideReader > 0 ? long.MaxValue : options.KeptBytes,
        };

        long CapToBytes(long entries, long bytes) => Math.Min(entries, Log.CountEntriesThatFit(bytes, snapshotIndex));
    }

    private long SpaceBesideSnapshotsAndReserve()
    {
        long free = Log.FreeBytes;
        if (free > MaxFiniteBytes)
            return free;

        long besideLatestSnapshot = free + _files!.Snapshots.UnfinishedBytes + Log.FileSize;
        long forSecondSnapshot = _files.Snapshots.Size;
        return besideLatestSnapshot - forSecondSnapshot - Reserve;
    }

    /// <summary>
    /// The space that an operator should provide for the log: a little more than a snapshot's size, but at most twice
    /// the configured limit. It is only advice, whereas SpaceForLog is what the disk allows now, and triggers
    /// snapshots.
    /// </summary>
    private long WantedSpaceForLog(SnapshotStore snapshots)
    {
        long margin = Math.Min(_diskSize / 16, 4 * Reserve);
        long configuredLimit = Math.Min(_maxLogBytes(), MaxFiniteBytes);
        return Math.Min(snapshots.Size + margin, 2 * configuredLimit);
    }

    private void MeasureLogGrowth()
    {
        long size = Log.FileSize;
        long limit = LogLimit;
        _isLimitedByDisk = limit < _maxLogBytes();
        _isFilling = _isLimitedByDisk && size - _logSizeAtLastCheck > limit / 64;
        _logSizeAtLastCheck = size;
    }

    private void EstimateRequiredSpace()
    {
        long logSize = Log.FileSize;
        long nextSnapshotSize = Math.Min(_files!.Snapshots.Size + logSize, _maxSnapshotBytes());
        long required = Reserve + (_hasLastSnapshotSucceeded ? nextSnapshotSize : 2 * nextSnapshotSize);
        Volatile.Write(ref _requiredMinusLogSize, required - logSize);
    }
}
