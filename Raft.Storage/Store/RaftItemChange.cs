namespace Raft.Storage;

/// <summary>One change of a key, from <see cref="RaftStore.WatchAsync"/>.</summary>
/// <typeparam name="T">The type of the table's values.</typeparam>
/// <param name="Key">The key.</param>
/// <param name="Value">A copy of the new value; the type's default if the key was removed.</param>
/// <param name="Version">
/// The sequence number of the change. One counter, starting at 1, numbers the changes of all tables. It jumps ahead
/// when a backup is restored. The last of the existing items has the store's version instead, if a watch could not
/// resume from its own.
/// </param>
/// <param name="IsRemoved">Whether the key was removed or has expired.</param>
/// <param name="EndsTransaction">
/// Whether this is the last change of its transaction that the watch delivers, or the last of the existing items.
/// A copy of the watched keys is consistent only after such a change.
/// </param>
public sealed record RaftItemChange<T>(string Key, T Value, long Version, bool IsRemoved, bool EndsTransaction);
