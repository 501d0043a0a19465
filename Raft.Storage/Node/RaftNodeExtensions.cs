namespace Raft.Storage;

/// <summary>Extension methods for <see cref="IRaftNode{TResult}"/>.</summary>
public static class RaftNodeExtensions
{
    /// <summary>
    /// Proposes an entry idempotently, as
    /// <see cref="IRaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, Guid, CancellationToken)"/> does.
    /// </summary>
    /// <param name="node">The node that proposes.</param>
    /// <param name="payload">The entry: any bytes. They are copied.</param>
    /// <param name="token">Identifies this entry, such as a <see cref="Guid.NewGuid"/>.</param>
    public static Task<TResult> ProposeAsync<TResult>(
        this IRaftNode<TResult> node, ReadOnlyMemory<byte> payload, Guid token)
    {
        ArgumentNullException.ThrowIfNull(node);
        return node.ProposeAsync(payload, token, CancellationToken.None);
    }

    /// <summary>
    /// Proposes many entries without waiting between them:
    /// <c>long[] results = await Task.WhenAll(node.ProposeEach(entries))</c>. They are applied individually and in
    /// order, even across a change of leader.
    /// </summary>
    /// <param name="node">The node that proposes.</param>
    /// <param name="payloads">The entries. They are copied.</param>
    /// <param name="cancellationToken">Cancels the wait. The entries may still be applied.</param>
    /// <returns>One task for each entry, in order, which completes or fails like
    /// <see cref="IRaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, CancellationToken)"/>.</returns>
    internal static Task<TResult>[] ProposeEach<TResult>(
        this IRaftNode<TResult> node, IEnumerable<ReadOnlyMemory<byte>> payloads,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(node);
        return [.. payloads.Select(payload => node.ProposeAsync(payload, cancellationToken))];
    }
}
