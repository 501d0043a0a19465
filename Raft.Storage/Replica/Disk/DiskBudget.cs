using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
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
/// free space below    consequence
/// WantedFreeBytes     none yet, but an operator should act
/// RequiredFreeBytes   the disk is "full": entries that add data are refused
/// Reserve / 2         a snapshot being written is abandoned
/// Reserve / 4         all entries are refused
/// Reserve / 8         the log's own writes fail
/// </code>
/// The next snapshot is assumed to be no larger than the latest one plus the log. Methods and properties need the
/// consensus lock unless they are documented as thread-safe.
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class DiskBudget
{
    private const long Megabyte = 1 << 20;

    // Milliseconds that a leader with a full disk waits for a snapshot before it transfers leadership.
    private const long TransferDelay = 2000;

    private readonly Func<long> _maxLogBytes;
    private readonly Func<long> _maxSnapshotBytes;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly HashSet<int> _fullMembers = [];
    private ReplicaFiles? _files;
    private long _diskSize;

    // The required free space minus the log's size, as of the last estimate. Adding the current log size accounts for
    // the growth since then.
    private long _requiredMinusLogSize;

    private long _logSizeAtLastCheck;
    private volatile bool _isLimitedByDisk;
    private volatile bool _isFilling;
    private bool _lacksMajorityWithSpace;

    // Whether the last attempt to take a snapshot succeeded. If not, twice the space is kept for the next one.
    private bool _hasLastSnapshotSucceeded = true;

    // When writes began to be refused, in monotonic milliseconds; 0 while they are accepted.
    private long _refusingSince;

    internal DiskBudget(Func<long> maxLogBytes, Func<long> maxSnapshotBytes, TimeProvider time, ILogger logger)
    {
        _maxLogBytes = maxLogBytes;
        _maxSnapshotBytes = maxSnapshotBytes;
        _time = time;
        _logger = logger;
    }

    /// <summary>The log size at which a snapshot is due. Thread-safe.</summary>
    internal long LogLimit => Math.Min(_maxLogBytes(), SpaceForLog);

    /// <summary>
    /// The log size that the disk allows: a third of the space that is left beside two snapshots and the reserve. The
    /// second third is for the next snapshot's growth, and the last for the entries written while it is taken.
    /// Thread-safe.
    /// </summary>
    internal long SpaceForLog
    {
        get
        {
            // A huge value means that the space is unlimited or unknown; adding to it could overflow.
            long available = Log.FreeBytes;
            if (available <= long.MaxValue / 2)
            {
                // The latest snapshot is on disk already. The log and an unfinished snapshot count as free here,
                // because their space is part of what is being divided.
                long inTemporaryUse = _files!.Snapshots.UnfinishedBytes + Log.FileSize;
                long forSecondSnapshot = _files.Snapshots.Size;
                available += inTemporaryUse - forSecondSnapshot - Reserve;
            }

            return Math.Max(available / 3, Reserve / 2);
        }
    }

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
    /// for the log. The log's share is the lesser of twice its configured limit, and a snapshot's size plus a margin.
    /// Thread-safe.
    /// </summary>
    public long WantedFreeBytes
    {
        get
        {
            if (_files is not { Log: { } log, Snapshots: var snapshots })
                return 0;

            long margin = Math.Min(_diskSize / 16, 4 * Reserve);
            long twoLogs = 2 * Math.Min(_maxLogBytes(), long.MaxValue / 2); // capped against overflow
            long forLog = Math.Min(snapshots.Size + margin, twoLogs);

            // The log, its spare segment files and an unfinished snapshot already have a part of the space that they
            // need.
            long forSnapshotAndLog = snapshots.Size + forLog;
            long alreadyOccupied = log.FileSize + log.SpareBytes + snapshots.UnfinishedBytes;
            long wanted = forSnapshotAndLog - alreadyOccupied;
            return Math.Max(2 * Reserve, Math.Max(wanted, RequiredFreeBytes));
        }
    }

    /// <summary>The safety margin of free space: a sixteenth of the disk, between 1 and 64 MB.</summary>
    private long Reserve => Math.Clamp(_diskSize / 16, Megabyte, 64 * Megabyte);

    /// <summary>The reserve, plus the part of the next snapshot that is not written yet.</summary>
    private long RequiredFreeBytes =>
        Volatile.Read(ref _requiredMinusLogSize) + Log.FileSize - _files!.Snapshots.UnfinishedBytes;

    private RaftLog Log => _files!.Log!;

    /// <summary>Called before the log is opened.</summary>
    /// <returns>
    /// The log's settings for this disk. A small disk gets small segments, because the log frees space only by deleting
    /// entire segments.
    /// </returns>
    internal RaftLogOptions Begin(ReplicaFiles files, RaftLogOptions log)
    {
        _files = files;
        _diskSize = files.DiskSize;
        files.Snapshots.Reserve = Reserve / 2;
        return log with
        {
            SegmentBytes = (int)Math.Clamp(_diskSize / 32, Megabyte, log.SegmentBytes),
            Reserve = Reserve / 8,
        };
    }

    /// <summary>Whether the leader may append an entry of this size that can make the state grow.</summary>
    public bool HasSpaceForData(long bytes)
    {
        if (_lacksMajorityWithSpace)
            return false;

        if (Log.FreeBytes - bytes >= RequiredFreeBytes)
            return true;

        EstimateRequiredSpace(); // recent entries may have replaced data, instead of adding to it
        return Log.FreeBytes - bytes >= RequiredFreeBytes;
    }

    /// <summary>Whether the leader may append an entry of this size that adds no data, such as a deletion.</summary>
    public bool HasSpaceForChanges(long bytes) => Log.FreeBytes - bytes >= Reserve / 4;

    /// <summary>
    /// Whether the leader may append an entry whose effect is unknown. Small ones count as adding no data.
    /// </summary>
    public bool HasSpaceFor(int bytes)
    {
        const int small = 1024;
        return bytes <= small ? HasSpaceForChanges(bytes) : HasSpaceForData(bytes);
    }

    /// <summary>On the leader: whether a follower has reported a full disk.</summary>
    internal bool IsFullAt(int member) => _fullMembers.Contains(member);

    /// <summary>Records whether a follower's disk is full.</summary>
    internal void Record(int member, bool isFull)
    {
        if (isFull)
            _fullMembers.Add(member);
        else if (_fullMembers.Count > 0)
            _fullMembers.Remove(member);
    }

    /// <summary>
    /// Called periodically: measures the space, logs changes, and lets a leader with a full disk transfer leadership.
    /// </summary>
    /// <param name="server">This member's server.</param>
    /// <param name="acknowledgers">Knows which members could take over.</param>
    /// <param name="canSave">Whether the last attempt to take a snapshot succeeded.</param>
    internal void Check(RaftServer server, Acknowledgers acknowledgers, bool canSave)
    {
        _hasLastSnapshotSucceeded = canSave;
        EstimateRequiredSpace();
        MeasureLogGrowth();
        if (server.Role != RaftRole.Leader)
            _fullMembers.Clear();

        bool isFull = IsFull;
        _lacksMajorityWithSpace = _fullMembers.Count > 0
            && !server.Configuration.HasMajority(_fullMembers, static (voter, full) => !full.Contains(voter.Id));
        if (!isFull && !_lacksMajorityWithSpace)
            OnSpaceAvailable();
        else if (_refusingSince == 0)
            OnSpaceExhausted(isFull);
        else if (isFull && _time.Milliseconds() - _refusingSince > TransferDelay)
            TransferLeadership(server, acknowledgers);
    }

    /// <summary>
    /// Reports a new snapshot to Raft, which then compacts the log. Raft normally keeps some entries before the
    /// snapshot (the "tail") for lagging followers. This method temporarily changes the server's options, so that the
    /// tail fits on the disk.
    /// </summary>
    /// <param name="server">This member's server.</param>
    /// <param name="id">The new snapshot.</param>
    /// <param name="keepsTail">False to keep no entries for lagging followers.</param>
    /// <param name="retained">
    /// The number of entries that an outside reader, such as an archiver, still needs. They are kept too, up to half of
    /// <see cref="LogLimit"/>.
    /// </param>
    internal void SnapshotTaken(RaftServer server, SnapshotId id, bool keepsTail = true, long retained = 0)
    {
        RaftOptions options = server.Options;
        long limit = LogLimit;

        // CountWithin returns how many entries, back from the snapshot's last, fit in the given bytes.
        long tail = keepsTail ? Math.Min(options.KeptEntries, Log.CountWithin(limit / 4, id.Last.Index)) : 0;
        retained = Math.Min(retained, Log.CountWithin(limit / 2, id.Last.Index));
        server.Options = options with
        {
            KeptEntries = int.CreateSaturating(Math.Max(tail, retained)),
            KeptBytes = retained > 0 ? long.MaxValue : options.KeptBytes,
        };
        server.SnapshotTaken(id);
        server.Options = options;
        Log.LookForRoom(); // measures the free space again, and deletes spare segment files if it is low
        _hasLastSnapshotSucceeded = true;
        EstimateRequiredSpace();
    }

    private void OnSpaceExhausted(bool isOwnDiskFull)
    {
        _refusingSince = _time.Milliseconds();
        string whose = isOwnDiskFull ? "The disk is" : $"The disks of the nodes {string.Join(", ", _fullMembers)} are";
        _logger.LogWarning(
            "{Whose} nearly full, {Free} bytes are free beside '{Snapshot}': a leader refuses what may "
            + "add data. Make room, or delete data", whose, Log.FreeBytes, _files!.Snapshots.Path);
    }

    private void OnSpaceAvailable()
    {
        if (_refusingSince != 0)
            _logger.LogInformation("The disk has room again");

        _refusingSince = 0;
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
        long log = Log.FileSize;
        long next = Math.Min(_files!.Snapshots.Size + log, _maxSnapshotBytes());
        long forSnapshot = _hasLastSnapshotSucceeded ? next : 2 * next;
        Volatile.Write(ref _requiredMinusLogSize, Reserve + forSnapshot - log);
    }

    /// <summary>Transfers leadership to a member with disk space, if such members form a majority.</summary>
    private void TransferLeadership(RaftServer server, Acknowledgers acknowledgers)
    {
        if (server.Role != RaftRole.Leader || !acknowledgers.CanElect(server))
            return;

        if (!server.Configuration.HasMajority(voter => voter.Id != server.NodeId && !IsFullAt(voter.Id)))
            return;

        int successor = acknowledgers.Successors(server).FirstOrDefault(voter => !IsFullAt(voter));
        if (successor != 0)
        {
            _logger.LogWarning("Node {NodeId} has room on its disk and is to lead", successor);
            server.TransferLeadership(successor);
        }
    }
}
