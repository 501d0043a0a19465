using Raft.Storage;

namespace Redis.Server;

/// <summary>What consensus needs of its node.</summary>
internal interface IConsensusHost
{
    /// <inheritdoc cref="GroupUpgrade.AppliedVersion"/>
    int AppliedGroupVersion { get; }

    /// <inheritdoc cref="RaftReplica.Disk"/>
    DiskBudget Disk { get; }

    /// <summary>Whether all members know entries that name who asked (<see cref="NamedPayload"/>). Any thread.</summary>
    bool KnowsNames { get; }

    /// <summary>Whether this node answers its clients, whoever leads (raft.follower-proxy). Any thread.</summary>
    bool AnswersClients { get; }

    /// <summary>Whether the data exceed maxmemory here. Any thread.</summary>
    bool IsOutOfMemory { get; }

    /// <summary>The OOM reply.</summary>
    byte[] MemoryRefusal { get; }

    /// <inheritdoc cref="IReplicaHost.TickInterval"/>
    TimeSpan TickInterval { get; }

    /// <inheritdoc cref="IReplicaHost.OnLogFailed"/>
    void OnLogFailed(Exception exception);

    /// <summary>Raft cannot go on: the process must end.</summary>
    void Fail(Exception exception);
}
