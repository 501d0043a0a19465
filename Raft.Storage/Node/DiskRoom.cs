using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// What the disk of a member has room for. It is shared by the log and the next snapshot, which alone can make the log
/// shorter: so a snapshot is due while it fits, and the leader takes no data with which the next one would not.
/// </summary>
/// <remarks>
/// What is refused first leaves room for what comes later: data, then everything that enters the log, then the snapshot
/// being saved, then the log itself. Nobody knows how large the next snapshot will be, but hardly larger than the latest
/// and the log together.
/// </remarks>
/// <param name="mostLog">How long the log may become.</param>
/// <param name="mostState">How large the next snapshot can be at most; <see cref="long.MaxValue"/> if nobody
/// knows.</param>
/// <param name="time">Passes.</param>
/// <param name="logger">For the operator.</param>
internal sealed class DiskRoom(Func<long> mostLog, Func<long> mostState, TimeProvider time, ILogger logger)
{
    private const long Megabyte = 1 << 20;

    // Milliseconds for a snapshot to make room before another node is to lead.
    private const long Patience = 2000;

    private readonly HashSet<int> _fullMembers = [];
    private MemberFiles? _files;
    private long _size;
    private long _neededBesideLog;
    private long _logSize;
    private volatile bool _isNarrow;
    private volatile bool _isFilling;
    private bool _lacksMajority;
    private bool _canSave = true;
    private long _refusingSince;

    /// <summary>
    /// How long the log may become before a snapshot is due: as long as it is allowed to, or a third of the room that
    /// it has beside the latest one. The second third is for a snapshot of nothing but new data, the last one for what
    /// is written meanwhile. Any thread.
    /// </summary>
    public long LogLimit
    {
        get
        {
            long free = Log.FreeBytes;
            long room = free > long.MaxValue / 2 ? free
                : free + _files!.Snapshots.Unfinished + Log.FileSize - _files.Snapshots.Size - Reserve;
            return Math.Min(mostLog(), Math.Max(room / 3, Reserve / 2));
        }
    }

    /// <summary>Whether the room, and not the settings, says how long the log may become. Any thread.</summary>
    public bool IsNarrow => _isNarrow;

    /// <summary>Whether the log fills a small disk so fast that this has to look again soon. Any thread.</summary>
    public bool IsFilling => _isFilling;

    /// <summary>Whether this member's disk is too full for more data. Any thread.</summary>
    public bool IsFull => Log.FreeBytes < Needed;

    /// <summary>Bytes that are kept free of data: a sixteenth of the disk, 64 MB at most.</summary>
    private long Reserve => Math.Clamp(_size / 16, Megabyte, 64 * Megabyte);

    /// <summary>Bytes that have to be free for more data: for the next snapshot, which may have all of the log.</summary>
    private long Needed => Volatile.Read(ref _neededBesideLog) + Log.FileSize - _files!.Snapshots.Unfinished;

    private RaftLog Log => _files!.Log!;

    /// <summary>Before the log is opened.</summary>
    /// <param name="files">Of the member.</param>
    /// <param name="log">The log's settings.</param>
    /// <returns>Those for this disk. On a small one the log's files are smaller, as only whole ones can be
    /// removed.</returns>
    public RaftLogOptions Begin(MemberFiles files, RaftLogOptions log)
    {
        _files = files;
        _size = files.DiskSize;
        files.Snapshots.Reserve = Reserve / 2;
        return log with
        {
            SegmentBytes = (int)Math.Clamp(_size / 32, Megabyte, log.SegmentBytes),
            Reserve = Reserve / 8,
        };
    }

    /// <summary>Whether the leader may take so many bytes of data. Under the lock of consensus.</summary>
    public bool HasRoomForData(long bytes)
    {
        if (_lacksMajority)
            return false;

        if (Log.FreeBytes - bytes >= Needed)
            return true;

        Measure(); // what has come since the last time may have replaced older data
        return Log.FreeBytes - bytes >= Needed;
    }

    /// <summary>Whether it may take what adds no data.</summary>
    public bool HasRoomForChanges(long bytes) => Log.FreeBytes - bytes >= Reserve / 4;

    /// <summary>Whether it may take an entry of which nobody knows what it does: small ones nearly always.</summary>
    public bool HasRoomFor(int bytes)
    {
        const int small = 1024;
        return bytes <= small ? HasRoomForChanges(bytes) : HasRoomForData(bytes);
    }

    /// <summary>A follower has said whether its disk is full. Under the lock of consensus.</summary>
    public void Note(int member, bool isFull)
    {
        if (isFull)
            _fullMembers.Add(member);
        else if (_fullMembers.Count > 0)
            _fullMembers.Remove(member);
    }

    /// <summary>Time has passed. An input of Raft.</summary>
    /// <param name="server">Leads the members that have said whether their disks are full, or follows.</param>
    /// <param name="canSave">Whether the last attempt to save a snapshot succeeded.</param>
    public void Look(RaftServer server, bool canSave)
    {
        _canSave = canSave;
        Measure();
        long size = Log.FileSize;
        long limit = LogLimit;
        _isNarrow = limit < mostLog();
        _isFilling = _isNarrow && size - _logSize > limit / 64;
        _logSize = size;
        if (server.Role != RaftRole.Leader)
            _fullMembers.Clear();

        bool isFull = IsFull;
        _lacksMajority = _fullMembers.Count > 0 && !HaveMajority(server, voter => !_fullMembers.Contains(voter));
        if (!isFull && !_lacksMajority)
        {
            if (_refusingSince != 0)
                logger.LogInformation("The disk has room again");

            _refusingSince = 0;
        }
        else if (_refusingSince == 0)
        {
            _refusingSince = time.Milliseconds();
            logger.LogWarning("{Whose} nearly full, {Free} bytes are free beside '{Snapshot}': a leader refuses what may "
                + "add data. Make room, or delete data", isFull ? "The disk is"
                : $"The disks of the nodes {string.Join(", ", _fullMembers)} are", Log.FreeBytes, _files!.Snapshots.Path);
        }
        else if (isFull && time.Milliseconds() - _refusingSince > Patience)
        {
            HandOver(server);
        }
    }

    /// <summary>Tells Raft of a new snapshot: what the log keeps behind it has to fit, too.</summary>
    public void SnapshotTaken(RaftServer server, SnapshotId id, bool keepsTail = true, long retained = 0)
    {
        RaftOptions options = server.Options;
        server.Options = options with
        {
            KeptEntries = keepsTail ? options.KeptEntries : 0,
            KeptBytes = Math.Min(options.KeptBytes, LogLimit / 4),
        };
        long budget = (LogLimit / 2) - (retained * LogRecord.HeadSize);
        if (retained > 0 && budget > 0)
        {
            server.Options = options with
            {
                KeptEntries = (int)Math.Clamp(retained, server.Options.KeptEntries, int.MaxValue),
                KeptBytes = Math.Max(server.Options.KeptBytes, budget),
            };
        }

        server.SnapshotTaken(id);
        server.Options = options;
        Log.LookForRoom();
        _canSave = true;
        Measure();
    }

    private void Measure()
    {
        long log = Log.FileSize;
        long next = Math.Min(_files!.Snapshots.Size + log, mostState());
        Volatile.Write(ref _neededBesideLog, Reserve + (_canSave ? next : 2 * next) - log);
    }

    /// <summary>To a node with room, if the cluster can go on without this one.</summary>
    private void HandOver(RaftServer server)
    {
        bool HasRoom(int voter) => voter != server.NodeId && !_fullMembers.Contains(voter);
        if (server.Role == RaftRole.Leader && HaveMajority(server, HasRoom) && server.Status().Peers
            .Where(peer => HasRoom(peer.Id) && peer is { IsVoter: true, IsWiped: false }
                && peer.Silence < server.Options.ElectionTimeout).MaxBy(peer => peer.Match) is { Id: > 0 and var other })
        {
            logger.LogWarning("Node {NodeId} has room on its disk and is to lead", other);
            server.TransferLeadership(other);
        }
    }

    private static bool HaveMajority(RaftServer server, Func<int, bool> counts)
    {
        int[] voters = [.. server.Configuration.Members.Where(member => member.IsVoter).Select(member => member.Id)];
        return 2 * voters.Count(counts) > voters.Length;
    }
}
