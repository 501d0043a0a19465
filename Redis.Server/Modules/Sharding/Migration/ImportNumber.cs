using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The sequence number of an import, by which the target group detects duplicate and delayed imports of a slot.
/// </summary>
/// <param name="Lock">
/// The source group's log entry that locked the keys or began the copy. Its index is 0 if an operator sent RAFT.IMPORT
/// with only a term.
/// </param>
/// <param name="Chunk">
/// The chunk number, from 1, if a large value is sent in chunks; 0 if the import holds complete values.
/// </param>
internal readonly record struct ImportNumber(EntryId Lock, int Chunk)
{
    public bool IsBefore(ImportNumber other) => Lock < other.Lock || (Lock == other.Lock && Chunk < other.Chunk);
}
