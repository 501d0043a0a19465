namespace Raft.Storage;

/// <summary>
/// Serializes a state machine's results. If entries carry idempotency tokens, the node keeps their results to answer
/// retries, and stores them in snapshots. The <see cref="IStateMachine{TResult}"/> must then implement this interface
/// too.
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
