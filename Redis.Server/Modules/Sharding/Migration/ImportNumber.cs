using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>Says of any two imports which is the later one.</summary>
/// <param name="Lock">The entry of the other group that locked the keys, or began to copy one; index 0: an operator gave
/// a term alone.</param>
/// <param name="Part">0: whole keys. Else the number of a piece of one: commands that make it, and change it.</param>
internal readonly record struct ImportNumber(EntryId Lock, int Part)
{
    public bool IsBefore(ImportNumber other) => Lock < other.Lock || (Lock == other.Lock && Part < other.Part);
}
