using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>What a <see cref="FieldDigest"/> leaves out, because the types have changed between two builds.</summary>
/// <param name="Catalog">Describes the stored fields.</param>
internal sealed record DigestRules(ShapeCatalog Catalog)
{
    /// <summary>Selects the members that the earlier build lacked. Their values were never acknowledged.</summary>
    public Func<Slot, bool> IsAdded { get; init; } = static _ => false;

    /// <summary>Selects the root or the members that were another kind of collection, with another order.</summary>
    public Func<Place, bool> IgnoresOrder { get; init; } = static _ => false;
}
