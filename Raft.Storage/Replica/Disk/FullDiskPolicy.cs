using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Tracks which followers have reported a full disk, and logs when space runs out or returns. If the leader's own disk
/// stays full, it transfers leadership. Used under the consensus lock.
/// </summary>
internal sealed class FullDiskPolicy(TimeProvider time, ILogger logger)
{
    // Milliseconds that a leader with a full disk waits for a snapshot to free space before it transfers leadership.
    private const long TransferDelay = 2000;

    private readonly HashSet<int> _fullMembers = [];

    // When writes began to be refused, in monotonic milliseconds; 0 while they are accepted.
    private long _refusingSince;

    /// <summary>Whether the voters that had not reported a full disk were a majority at the last check.</summary>
    public bool HasMajorityWithSpace { get; private set; } = true;

    private bool IsRefusing => _refusingSince != 0;

    public bool IsFullAt(int member) => _fullMembers.Contains(member);

    public void Record(int member, bool isFull)
    {
        if (isFull)
            _fullMembers.Add(member);
        else if (_fullMembers.Count > 0)
            _fullMembers.Remove(member);
    }

    /// <summary>
    /// Called periodically. Writes count as refused while this member's disk is full, or no majority has space.
    /// <paramref name="acknowledgers"/> knows which peers answer, and ranks them as successors.
    /// </summary>
    public void Check(RaftServer server, Acknowledgers acknowledgers, ReplicaFiles files, bool isOwnDiskFull)
    {
        if (server.Role != RaftRole.Leader)
            _fullMembers.Clear();
        else if (_fullMembers.Count > 0)
            _fullMembers.RemoveWhere(server.Configuration.HasRemoved);

        HasMajorityWithSpace = _fullMembers.Count == 0
            || server.Configuration.HasMajority(_fullMembers, static (voter, full) => !full.Contains(voter.Id));
        if (HasMajorityWithSpace && !isOwnDiskFull)
            OnSpaceAvailable();
        else if (!IsRefusing)
            OnSpaceExhausted(files, isOwnDiskFull);
        else if (isOwnDiskFull && time.Milliseconds() - _refusingSince > TransferDelay)
            TransferLeadership(server, acknowledgers);
    }

    private void OnSpaceExhausted(ReplicaFiles files, bool isOwnDiskFull)
    {
        _refusingSince = time.Milliseconds();
        string whose = isOwnDiskFull ? "The disk is" : $"The disks of the nodes {string.Join(", ", _fullMembers)} are";
        logger.LogWarning(
            "{Whose} nearly full, {Free} bytes are free beside '{Snapshot}': a leader refuses what may "
            + "add data. Make room, or delete data", whose, files.Log!.FreeBytes, files.Snapshots.Path);
    }

    private void OnSpaceAvailable()
    {
        if (IsRefusing)
            logger.LogInformation("The disk has room again");

        _refusingSince = 0;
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
            logger.LogWarning("Node {NodeId} has room on its disk and is to lead", successor);
            server.TransferLeadership(successor);
        }
    }
}
