using Raft.Core;

namespace Raft.Storage;

/// <summary>The parts of a <see cref="ClusterEvent"/> that differ from the previous event of its stream.</summary>
[Flags]
public enum ClusterChanges
{
    /// <summary>Nothing.</summary>
    None = 0,

    /// <summary>The leader was lost, or one was elected. That may be the same node again, in a later term.</summary>
    Leader = 1,

    /// <summary>This node has another <see cref="RaftRole"/>.</summary>
    Role = 2,

    /// <summary>A member was added or removed, or has another address, role or vote.</summary>
    Members = 4,
}

/// <summary>A node's view of its cluster after a change (<see cref="RaftNode{TResult}.WatchClusterAsync"/>).</summary>
public sealed record ClusterEvent
{
    /// <summary>What has changed. The first event of a stream has all flags.</summary>
    public ClusterChanges Changes { get; init; }

    /// <summary>This node's role in Raft. Learners and witnesses are followers.</summary>
    public RaftRole Role { get; init; }

    /// <summary>This node's term.</summary>
    public long Term { get; init; }

    /// <summary>The leader's id; 0 if this node knows no leader.</summary>
    public int Leader { get; init; }

    /// <summary>As <see cref="RaftNode{TResult}.Members"/>: a change counts before it is committed.</summary>
    public IReadOnlyList<Member> Members { get; init; } = [];
}
