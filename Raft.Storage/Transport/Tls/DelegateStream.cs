namespace Raft.Storage.Links;

/// <summary>
/// Adapts a connection's receive and send functions to an asynchronous Stream, on which pipes or TLS are built.
/// </summary>
internal class DelegateStream(
    Func<Memory<byte>, CancellationToken, ValueTask<int>> receive,
    Func<ReadOnlyMemory<byte>, CancellationToken, ValueTask> send) : StreamBase
{
    public override bool CanWrite => true;

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        receive(buffer, cancellationToken);

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        send(buffer, cancellationToken);

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
