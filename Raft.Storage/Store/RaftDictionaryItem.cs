namespace Raft.Storage;

/// <summary>A key of a <see cref="RaftDictionary{TValue}"/>, with its value after a particular change.</summary>
/// <typeparam name="TValue">The type of the values.</typeparam>
/// <param name="Key">The key.</param>
/// <param name="Value">A copy of the value; the type's default if the key was removed.</param>
/// <param name="Version">
/// The sequence number of the change. One counter, starting at 1, numbers the changes of all keys. It jumps ahead
/// when a backup is restored.
/// </param>
/// <param name="IsRemoved">
/// Whether the change removed the key. Such items appear only when you watch the dictionary for changes.
/// </param>
public sealed record RaftDictionaryItem<TValue>(string Key, TValue Value, long Version, bool IsRemoved = false);
