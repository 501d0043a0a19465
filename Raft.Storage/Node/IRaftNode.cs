using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// The interface of <see cref="RaftNode{TResult}"/>, for dependency injection and test doubles. Members that later
/// releases add have default implementations, so existing implementations keep compiling.
/// </summary>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
public interface IRaftNode<TResult>
{
    /// <inheritdoc cref="RaftNode{TResult}.Completion"/>
    Task Completion { get; }

    /// <inheritdoc cref="RaftNode{TResult}.NodeId"/>
    int NodeId { get; }

    /// <inheritdoc cref="RaftNode{TResult}.IsLeader"/>
    bool IsLeader { get; }

    /// <inheritdoc cref="RaftNode{TResult}.IsReady"/>
    bool IsReady => Status is { Leader: not 0 };

    /// <inheritdoc cref="RaftNode{TResult}.Members"/>
    IReadOnlyList<Member> Members { get; }

    /// <inheritdoc cref="RaftNode{TResult}.Status"/>
    RaftStatus? Status { get; }

    /// <inheritdoc cref="RaftNode{TResult}.ActiveVersion"/>
    int ActiveVersion => 0;

    /// <inheritdoc cref="RaftNode{TResult}.OldestVersionInUse"/>
    int OldestVersionInUse => 0;

    /// <inheritdoc cref="RaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, CancellationToken)"/>
    Task<TResult> ProposeAsync(ReadOnlyMemory<byte> payload, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, Guid, CancellationToken)"/>
    Task<TResult> ProposeAsync(ReadOnlyMemory<byte> payload, Guid token, CancellationToken cancellationToken);

    /// <inheritdoc cref="RaftNode{TResult}.ReadAsync{T}(Func{T}, CancellationToken)"/>
    Task<T> ReadAsync<T>(Func<T> read, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.ReadLocalAsync{T}(Func{T}, CancellationToken)"/>
    Task<T> ReadLocalAsync<T>(Func<T> read, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.Watch(CancellationToken)"/>
    IAsyncEnumerable<AppliedEntry<TResult>> Watch(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.WatchClusterAsync(CancellationToken)"/>
    IAsyncEnumerable<ClusterEvent> WatchClusterAsync(CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    /// <inheritdoc cref="RaftNode{TResult}.LeadAsync(CancellationToken)"/>
    Task<RaftLeadership> LeadAsync(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.HandOverAsync(CancellationToken)"/>
    Task HandOverAsync(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.HandOverToAsync(int, CancellationToken)"/>
    Task HandOverToAsync(int nodeId, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    /// <inheritdoc cref="RaftNode{TResult}.ChangeRoleAsync(int, MemberRole, CancellationToken)"/>
    Task ChangeRoleAsync(int nodeId, MemberRole role, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    /// <inheritdoc cref="RaftNode{TResult}.LeaveAsync(CancellationToken)"/>
    Task LeaveAsync(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.RemoveAsync(int, CancellationToken)"/>
    Task RemoveAsync(int nodeId, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.RecoverAloneAsync(CancellationToken)"/>
    Task RecoverAloneAsync(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.BackupAsync(Stream, CancellationToken)"/>
    Task BackupAsync(Stream destination, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="RaftNode{TResult}.TakeSnapshotAsync"/>
    Task TakeSnapshotAsync(CancellationToken cancellationToken = default) => throw new NotSupportedException();

    /// <inheritdoc cref="RaftNode{TResult}.RetireVersionsBeforeAsync"/>
    Task RetireVersionsBeforeAsync(int version, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    /// <inheritdoc cref="RaftNode{TResult}.CompareStatesAsync"/>
    Task<StateComparison> CompareStatesAsync(CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();
}
