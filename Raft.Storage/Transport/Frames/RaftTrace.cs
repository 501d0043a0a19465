namespace Raft.Storage.LowLevel;

/// <summary>The categories of <see cref="RaftTracing"/>, as in RedisRaft's trace option.</summary>
[Flags]
internal enum RaftTrace
{
    /// <summary>No tracing.</summary>
    Off = 0,

    /// <summary>Changes of the node's role, members and snapshot.</summary>
    Node = 1,

    /// <summary>Connection attempts and their results.</summary>
    Connection = 2,

    /// <summary>Raft messages that are sent and received.</summary>
    RaftLibrary = 4,

    /// <summary>Operations on the log.</summary>
    RaftLog = 8,

    /// <summary>The host's handling of requests.</summary>
    Generic = 16,

    /// <summary>The migration of keys between groups.</summary>
    Migration = 32,

    /// <summary>All categories.</summary>
    All = Node | Connection | RaftLibrary | RaftLog | Generic | Migration,
}
