using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>
/// A test double as an application would write it: each entry is a byte, and the result is twice that.
/// </summary>
internal sealed class FakeNode : IRaftNode<long>
{
    public Task Completion { get; init; } = new TaskCompletionSource().Task;

    public RaftStatus? Status { get; init; }

    public bool ConfirmsReads { get; init; }

    public int NodeId => 1;

    public bool IsLeader => true;

    public IReadOnlyList<Member> Members => [];

    public Task<long> ProposeAsync(ReadOnlyMemory<byte> payload, CancellationToken cancellationToken = default) =>
        payload.Length == 1 ? Task.FromResult(2L * payload.Span[0])
            : Task.FromException<long>(new FormatException($"{payload.Length} bytes"));

    public Task<long> ProposeAsync(ReadOnlyMemory<byte> payload, Guid token, CancellationToken cancellationToken) =>
        throw new NotSupportedException();

    public Task<T> ReadAsync<T>(Func<T> read, CancellationToken cancellationToken = default) =>
        ConfirmsReads ? Task.FromResult(read()) : new TaskCompletionSource<T>().Task.WaitAsync(cancellationToken);

    public Task<T> ReadLocalAsync<T>(Func<T> read, CancellationToken cancellationToken = default) =>
        Task.FromResult(read());

    public IAsyncEnumerable<AppliedEntry<long>> Watch(CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public Task<RaftLeadership> LeadAsync(CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public Task HandOverAsync(CancellationToken cancellationToken = default) => throw new NotSupportedException();

    public Task LeaveAsync(CancellationToken cancellationToken = default) => throw new NotSupportedException();

    public Task RemoveAsync(int nodeId, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();

    public Task RecoverAloneAsync(CancellationToken cancellationToken = default) => throw new NotSupportedException();

    public Task BackupAsync(Stream destination, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException();
}
