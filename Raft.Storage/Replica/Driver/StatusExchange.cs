using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// The status that members attach to Raft's messages: their wall clock, whether their disk is full, and which of them
/// may take a snapshot. Used under the consensus lock.
/// </summary>
/// <param name="clocks">Compares the wall clocks.</param>
/// <param name="disk">Tracks the disk space of all members.</param>
/// <param name="rotation">
/// Makes the members take their snapshots one at a time; null if they may take them simultaneously.
/// </param>
internal sealed class StatusExchange(PeerClocks clocks, DiskBudget disk, SnapshotRotation? rotation)
{
    public long Time => clocks.LocalTime;

    public DiskBudget Disk => disk;

    public PeerStatusFlags OwnFlags
    {
        get
        {
            PeerStatusFlags flags = PeerStatusFlags.None;
            if (disk.IsFull)
                flags |= PeerStatusFlags.DiskIsFull;

            if (rotation is { IsRequesting: true })
                flags |= PeerStatusFlags.WantsToSave;

            return flags;
        }
    }

    /// <summary>The id of the member that the leader allows to take a snapshot; 0 if all may.</summary>
    public long SnapshotPermit
    {
        get => rotation?.PermittedNode ?? 0;
        set
        {
            if (rotation is not null)
                rotation.PermittedNode = value;
        }
    }

    public void Record(RaftServer server, int member, long time, TimeSpan? roundTrip) =>
        clocks.Record(member, time, roundTrip, server.Configuration, server.NodeId);

    public void RecordClusterTime(long time) => clocks.RecordClusterTime(time);

    public void Record(int member, PeerStatusFlags flags)
    {
        disk.Record(member, flags.HasFlag(PeerStatusFlags.DiskIsFull));
        rotation?.Record(member, flags.HasFlag(PeerStatusFlags.WantsToSave));
    }

    /// <summary>
    /// Discards the peers' clock samples. Called when this member becomes a follower, because a follower receives no
    /// replies that would keep the samples current.
    /// </summary>
    public void Reset() => clocks.Clear();
}
