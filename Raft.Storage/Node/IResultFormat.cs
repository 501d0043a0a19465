namespace Raft.Storage;

/// <summary>
/// Serializes results. An <see cref="IStateMachine{TResult}"/> implements this too if its entries have idempotency
/// tokens, because their results are kept for retries and stored in snapshots.
/// </summary>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
public interface IResultFormat<TResult>
{
    /// <summary>Serializes a result.</summary>
    /// <param name="result">The result that the state machine has just returned.</param>
    byte[] Write(TResult result);

    /// <summary>Deserializes a result.</summary>
    /// <param name="bytes">The output of <see cref="Write"/>, on this node or another.</param>
    TResult Read(ReadOnlySpan<byte> bytes);
}
