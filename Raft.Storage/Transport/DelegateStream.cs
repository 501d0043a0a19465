namespace Raft.Storage.Links;

/// <summary>
/// Adapts a connection's receive and send functions to an asynchronous Stream, so that a PipeReader and PipeWriter can
/// be built on them. It ignores cancellation tokens: a pending operation ends when its connection is closed.
/// </summary>
internal sealed class DelegateStream(
    Func<Memory<byte>, ValueTask<int>> receive, Func<ReadOnlyMemory<byte>, ValueTask> send) : StreamBase
{
    public override bool CanWrite => true;

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        receive(buffer);

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        send(buffer);

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
