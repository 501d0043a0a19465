using System.Reflection;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// How the JSON format of release 0.4.0 restores a field or property. That format is System.Text.Json, extended by
/// JsonContract to cover members that would otherwise be lost.
/// </summary>
internal enum MemberKind
{
    /// <summary>System.Text.Json writes and reads it.</summary>
    Stored,

    /// <summary>A get-only property, private setter or public field, which <see cref="JsonContract"/> sets.</summary>
    Restored,

    /// <summary>A private field, which <see cref="JsonContract"/> adds to the JSON.</summary>
    Added,

    /// <summary>
    /// A getter such as "Items => _items". Its value restores the field, if the JSON lacks that field.
    /// </summary>
    View,

    /// <summary>
    /// A private field with mutable objects of a type that public members also hold, such as _ordersById beside a
    /// public list Orders. It is not stored, because the restored field would refer to copies of those objects.
    /// </summary>
    Index,

    /// <summary>It is not stored, so it is lost unless the class's own code rebuilds it.</summary>
    Unstored,
}

/// <summary>A field or property that is part of a value.</summary>
internal sealed record MemberShape(string Name, string JsonName, Type Type, MemberKind Kind, Func<object, object?> Get)
{
    /// <summary>The field that holds the value, if it is known.</summary>
    public FieldInfo? Field { get; init; }

    public Action<object, object?>? Set { get; init; }

    /// <summary>Whether it is a get-only property with a body of its own.</summary>
    public bool IsComputed { get; init; }

    public bool IsPrivate { get; init; }

    /// <summary>Whether the program can assign the member after construction.</summary>
    public bool IsAssignable { get; init; }
}

/// <summary>The members of a type, and whether the format of release 0.4.0 can restore its values.</summary>
/// <param name="Type">The type.</param>
/// <param name="Json">Its contract before <see cref="JsonContract"/> changes it; null if there is no metadata.</param>
internal sealed record TypeShape(Type Type, JsonTypeInfo? Json)
{
    public MemberShape[] Members { get; init; } = [];

    /// <summary>Creates an instance, if System.Text.Json has no constructor that it can use.</summary>
    public Func<object>? Create { get; init; }

    /// <summary>
    /// Why the type cannot be read back, and how to fix that; null if it can. Faults of its members are not included.
    /// </summary>
    public string? Fault { get; init; }

    /// <summary>Whether the program has excluded a member from serialization.</summary>
    public bool HasIgnoredMember { get; init; }

    /// <summary>The fields that the JSON does not hold, including caches and callbacks.</summary>
    public FieldInfo[] OmittedFields { get; init; } = [];

    public bool HasAssignableMember { get; init; }

    public bool IsCollection => Json?.Kind is JsonTypeInfoKind.Enumerable or JsonTypeInfoKind.Dictionary;
}
