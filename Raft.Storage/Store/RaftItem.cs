namespace Raft.Storage;

/// <summary>A key and its value, from a scan or an index. It may outlive the transaction.</summary>
/// <typeparam name="T">The type of the table's values.</typeparam>
/// <param name="Key">The key.</param>
/// <param name="Value">A copy of the value. To store a change of it, call <see cref="RaftTransaction.Set"/>.</param>
public sealed record RaftItem<T>(string Key, T Value);
