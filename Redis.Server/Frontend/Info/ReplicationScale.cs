using Raft.Core;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server.Frontend;

/// <summary>
/// What offsets mean in INFO replication and ROLE: bytes of the feed while there are plain replicas, so that theirs can
/// be compared; otherwise indexes of the Raft log. Application's turn.
/// </summary>
internal sealed class ReplicationScale(
    Replicas replicas, RaftStatus? status, NodeIdentity self, IApplyLoop application, IConsensus consensus)
{
    private readonly Backlog _backlog = replicas.Backlog;

    /// <summary>The replication id.</summary>
    public string History => IsFeeding ? _backlog.History : self.ClusterId.PadRight(40, '0');

    /// <summary>The newest offset.</summary>
    public long Last => IsFeeding ? _backlog.End : status?.Cursors.Last ?? 0;

    /// <summary>How far this node has applied.</summary>
    public long Applied => IsFeeding ? _backlog.End : application.AppliedIndex;

    /// <summary>The offset before the oldest data that is kept.</summary>
    public long First => IsFeeding ? _backlog.First : status?.LogBase.Index ?? 0;

    public long BacklogSize => IsFeeding ? _backlog.Size() : consensus.Read((_, log) => log.FileSize, 0L);

    private bool IsFeeding => _backlog.History.Length > 0;

    /// <summary>The offset of an entry of the log.</summary>
    public long Of(long index) => IsFeeding ? replicas.Feed.OffsetAt(index) : index;
}
