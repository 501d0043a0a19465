using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>Orders the imports of a slot.</summary>
/// <param name="Lock">
/// The source's entry that locked the keys or began the copy. Its index is 0 if an operator gave only a term.
/// </param>
/// <param name="Part">0 for whole keys; otherwise the number of a chunk of one large value.</param>
internal readonly record struct ImportNumber(EntryId Lock, int Part)
{
    public bool IsBefore(ImportNumber other) => Lock < other.Lock || (Lock == other.Lock && Part < other.Part);
}
