namespace Raft.Storage;

/// <summary>The size of a table, from <see cref="RaftTransaction.GetTables"/>.</summary>
/// <param name="Name">The table's name.</param>
/// <param name="Rows">The number of its rows.</param>
/// <param name="Bytes">What the rows and their indexes count towards <see cref="RaftStore.MaxBytes"/>.</param>
/// <param name="Indexes">The stored indexes, also those that this build does not declare.</param>
public sealed record RaftTableInfo(string Name, long Rows, long Bytes, IReadOnlyList<RaftIndexInfo> Indexes);

/// <summary>The state of a stored index.</summary>
/// <param name="Name">The index's name.</param>
/// <param name="IsFilled">Whether it covers the rows that are older than it.</param>
/// <param name="Entries">The rows that have a key in it.</param>
/// <param name="DirtyRows">The rows that a build without the index has written, and that still await their key.</param>
/// <param name="Problem">What this node's health check says about it; null if nothing.</param>
public sealed record RaftIndexInfo(string Name, bool IsFilled, long Entries, long DirtyRows, string? Problem);
