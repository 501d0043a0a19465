using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.Serialization;

/// <summary>
/// Stands in for the comparer of a hash table. It has the same equality but other hash codes, and so changes only the
/// table's order. An image stores the original comparer in its place.
/// </summary>
internal abstract class SubstituteComparer(object inner)
{
    /// <summary>The comparer that the program has chosen.</summary>
    public object Original { get; } = Unwrap(inner);

    [return: NotNullIfNotNull(nameof(comparer))]
    public static object? Unwrap(object? comparer) => (comparer as SubstituteComparer)?.Original ?? comparer;

    /// <summary>Creates a generic substitute; null if a native program lacks its code for this type of key.</summary>
    [UnconditionalSuppressMessage("Trimming", "IL2055", Justification = "The classes have no constraints.")]
    [UnconditionalSuppressMessage("AOT", "IL3050", Justification = "Without the code, a table keeps its comparer.")]
    protected static object? TryCreate(
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] Type definition, Type key,
        params object?[] arguments)
    {
        try
        {
            return Activator.CreateInstance(definition.MakeGenericType(key), arguments);
        }
        catch (NotSupportedException)
        {
            return null;
        }
    }
}
