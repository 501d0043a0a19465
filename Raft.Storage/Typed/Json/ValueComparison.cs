using System.Collections;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Typed;

/// <summary>What a <see cref="ValueComparison"/> checks beyond types and public contents.</summary>
[Flags]
internal enum ValueAspects
{
    None = 0,

    /// <summary>The comparers of sets and dictionaries.</summary>
    Comparers = 1,

    /// <summary>Private fields that can change. In an immutable value they can only be caches.</summary>
    MutablePrivateFields = 2,

    /// <summary>A mutable object that is reached on two paths must remain one object.</summary>
    Identity = 4,

    /// <summary>Fields that the JSON omits on purpose must not have held anything.</summary>
    OmittedFields = 8,

    /// <summary>
    /// Another comparer, or raw JSON in a member of type object, causes only a warning. This suits values that every
    /// node, including the proposer, only ever sees deserialized.
    /// </summary>
    ContentOnly = 16,

    Value = Comparers | MutablePrivateFields,
    Proposal = Value | ContentOnly,
    MutableState = Value | Identity,
}

/// <summary>
/// Compares a value with its deserialized copy, object by object. Comparing their JSON would miss exactly what JSON
/// omits. An instance makes one comparison.
/// </summary>
internal sealed class ValueComparison(TypeShapes shapes, ValueAspects aspects, JsonContract contract)
{
    private const string Lost = " is not restored. Make it a public property with a setter, or mark it [JsonIgnore] if "
        + "it is a cache.";

    private const string LostReferences = " is not restored, because the state also holds its objects elsewhere. Refer "
        + "to them by a key, or mark it [JsonIgnore] if it is a cache.";

    private const string OtherComparer = " is read back with another comparer. Create the collection in the "
        + "initializer of a property, or derive a class whose parameterless constructor passes the comparer.";

    private const string Untyped = " holds a value of type object, which is read back as raw JSON. Declare it with its "
        + "own type, or as a JsonElement.";

    private const string PresumedCache = " is not stored, because it looks like a cache. Mark it [JsonIgnore] if it is "
        + "one, or else make it a public property with a setter.";

    // Below this depth every object is remembered, so that a cycle ends.
    private const int CycleDepth = 8;

    private Dictionary<object, object>? _copies;
    private List<(MemberShape Member, object Owner, object Copy)>? _indexes;
    private int _depth;
    private int _viewDepth;
    private (Type Owner, string? Member) _place;

    /// <summary>The differences that were tolerated; null if there were none.</summary>
    public HashSet<(Type Owner, string? Member, string Text)>? Warnings { get; private set; }

    /// <summary>Describes the first difference with its path and cure; null if there is none.</summary>
    public string? FindDifference(object? value, object? copy, Type declared)
    {
        _place = (declared, null);
        if (Compare(value, copy, declared) is { } difference)
            return declared.DisplayName() + difference;

        // An index may be rebuilt later, provided that all its objects are stored elsewhere.
        for (int i = 0; i < _indexes?.Count; i++)
        {
            (MemberShape member, object owner, object restored) = _indexes[i];
            (object? index, object? rebuilt) = (member.Get(owner), member.Get(restored));
            bool isShared = IsStoredElsewhere(index);
            if (isShared && !member.IsData && TypeShapes.MayBeRebuilt(member, rebuilt))
                WarnIfOmitted(member, owner, restored);
            else if (Compare(index, rebuilt, member.Type) is not null)
                return $"{owner.GetType().DisplayName()}.{member.Name}{(isShared ? LostReferences : Lost)}";
        }

        return null;
    }

    private static bool HaveSameComparer(object value, object copy, Type declared)
    {
        if (declared.Is(typeof(IEnumerable<>)) || declared.Is(typeof(IReadOnlyCollection<>)))
            return true;

        (object? one, object? other) = (CustomComparer(value), CustomComparer(copy));
        return Equals(one, other) || (one is not StringComparer && one?.GetType() == other?.GetType());

        static object? CustomComparer(object collection) =>
            CollectionAccess.KindOf(collection) is { } kind && !CollectionAccess.HasDefaultComparer(kind)
                ? kind.Comparer : null;
    }

    private static bool AddsAlike(object value, object copy) =>
        (CollectionAccess.Of(value.GetType()), CollectionAccess.Of(copy.GetType())) is var (one, other)
        && (one.HasComparer, one.IsSorted) == (other.HasComparer, other.IsSorted);

    private static string ChangedType(object value, object copy, string cure) =>
        $" is a {value.GetType().DisplayName()}, but is read back as a {copy.GetType().DisplayName()}. {cure}";

    private void Warn(string text) => (Warnings ??= []).Add((_place.Owner, _place.Member, text));

    private void WarnIfOmitted(MemberShape member, object owner, object restored)
    {
        if (member.Get(owner) is { } held && held.GetType() != typeof(object) && !held.Equals(member.Get(restored)))
            (Warnings ??= []).Add((owner.GetType(), member.Name, PresumedCache));
    }

    private bool IsStoredElsewhere(object? value) => value switch
    {
        null or string => true,
        _ when _copies?.ContainsKey(value) == true => true,
        IDictionary dictionary => IsStoredElsewhere(dictionary.Values),
        IEnumerable items => items.Cast<object>().All(IsStoredElsewhere),
        _ => value.GetType().IsValueType || shapes.IsImmutable(value.GetType()),
    };

    /// <returns>The path from this value to the difference, followed by its description.</returns>
    private string? Compare(object? value, object? copy, Type declared, bool mayBeShared = false)
    {
        if (ReferenceEquals(value, copy))
            return null;

        if (value is null || copy is null)
            return (value ?? copy) is JsonElement { ValueKind: JsonValueKind.Null } ? null : Lost;

        Type type = value.GetType();
        if (type.IsScalar() && value.Equals(copy))
            return null;

        TypeShape shape = shapes.Of(declared);
        if (shape is { Json.Kind: JsonTypeInfoKind.None, Fault: null } && declared != typeof(object))
            return CompareConverted(value, copy, shape.Json);

        if (aspects.HasFlag(ValueAspects.ContentOnly) && copy is JsonElement or JsonNode && type != copy.GetType())
        {
            Warn(Untyped);
            using JsonDocument? parsed = copy is JsonNode node ? JsonDocument.Parse(node.ToJsonString()) : null;
            return CompareUntyped(value, parsed?.RootElement ?? (JsonElement)copy);
        }

        bool isCollection = value is IEnumerable and not string && copy is IEnumerable;
        if (type != copy.GetType() && !(isCollection && declared.IsInterface))
        {
            return ChangedType(value, copy, declared.IsIn("System") ? "Declare it with its own type."
                : $"Add [JsonDerivedType(typeof({type.Name}), \"{type.Name}\")] to {declared.DisplayName()}.");
        }

        if (type.IsScalar())
            return Lost;

        if (!isCollection && type != shape.Type)
            return Compare(value, copy, type);

        // Native AOT shows no fields of a type that JSON cannot write, such as BigInteger.
        if (shape is { Fault: not null, Members: [], Json.Kind: JsonTypeInfoKind.Object } && type.IsIn("System"))
            return value.Equals(copy) ? null : $" is not restored, because {type.DisplayName()} {shape.Fault}";

        bool checksIdentity = aspects.HasFlag(ValueAspects.Identity) && _viewDepth == 0;
        if (!type.IsValueType && (aspects.HasFlag(ValueAspects.Identity) || _depth > CycleDepth))
        {
            _copies ??= new Dictionary<object, object>(ReferenceEqualityComparer.Instance);
            if (!_copies.TryAdd(value, copy))
            {
                if (_copies[value] == copy)
                    return null;

                if (checksIdentity && (isCollection
                    ? !mayBeShared && CollectionAccess.IsMutable(value) : shape.HasAssignableMember))
                {
                    return $" is a {type.DisplayName()} that the state also holds elsewhere, and is read back as two "
                        + "objects. Refer to it by a key, make it immutable, or use ReferenceHandler.Preserve.";
                }
            }
        }

        RuntimeHelpers.EnsureSufficientExecutionStack();
        _depth++;
        string? difference = (isCollection ? CompareElements((IEnumerable)value, (IEnumerable)copy, shape) : null)
            ?? (isCollection && !shape.IsCollection ? null : CompareMembers(value, copy, shape));
        _depth--;
        return difference;
    }

    /// <summary>Checks that JSON holds all of a value, so that a reader who knows the type can rebuild it.</summary>
    private string? CompareUntyped(object value, JsonElement json)
    {
        Type type = value.GetType();
        if (value is JsonNode or JsonDocument or JsonElement || type == typeof(object))
            return null;

        // Queries and read-only wrappers cannot be deserialized, but consist only of their elements.
        if (value is IEnumerable items && shapes.Of(type) is { IsCollection: true, Fault: not null })
        {
            TypeShape untyped = new(typeof(IEnumerable<object>), null);
            if (json.ValueKind == JsonValueKind.Array && (value is IEnumerator || shapes.Of(type).Members is []))
                return CompareElements(items.Cast<object>().ToList(), json.EnumerateArray(), untyped);

            if (value is IDictionary map && type.IsIn("System"))
                return CompareElements(map.Values, json.EnumerateObject().Select(pair => pair.Value), untyped);
        }

        try
        {
            using MemoryStream written = new(StrictUtf8.Encoding.GetBytes(json.GetRawText()));
            return Compare(value, contract.Read(written, type), type);
        }
        catch (Exception exception) when (
            exception is JsonException or NotSupportedException or InvalidOperationException)
        {
            return ChangedType(value, json, "Declare it with its own type.");
        }
    }

    /// <summary>Compares values that a converter writes as a whole. The program's own converters are trusted.</summary>
    private string? CompareConverted(object value, object copy, JsonTypeInfo json) => value switch
    {
        _ when !json.Converter.GetType().IsIn("System.Text.Json") => null,
        byte[] bytes => bytes.AsSpan().SequenceEqual((byte[])copy) ? null : Lost,
        string text when text.EnumerateRunes().Contains(System.Text.Rune.ReplacementChar) =>
            " is not valid Unicode. Do not split surrogate pairs, and keep binary data in a byte[].",
        _ => ToJson(value, json.Type) == ToJson(copy, json.Type) ? null : Lost,
    };

    private string? CompareMembers(object value, object copy, TypeShape shape)
    {
        foreach (MemberShape cache in shape.PresumedCaches)
            WarnIfOmitted(cache, value, copy);

        (Type, string?) outer = _place;
        foreach (MemberShape member in shape.Members)
        {
            _place = (shape.Type, member.Name);
            bool isIndex = member.Kind == MemberKind.Index
                && (aspects.HasFlag(ValueAspects.Identity) || TypeShapes.MayBeRebuilt(member, member.Get(copy)));
            if (isIndex && aspects.HasFlag(ValueAspects.Identity))
                (_indexes ??= []).Add((member, value, copy));
            else if (isIndex)
                WarnIfOmitted(member, value, copy);
            else if (CompareMember(value, copy, shape, member) is { } difference)
                return $".{member.Name}{difference}";
        }

        _place = outer;
        foreach (FieldInfo field in aspects.HasFlag(ValueAspects.OmittedFields) ? shape.OmittedFields : [])
        {
            (object? held, object? copied) = (field.GetValue(value), field.GetValue(copy));
            if (held is not null && (copied is null
                || (!field.IsInfrastructure() && Compare(held, copied, field.FieldType) is not null)))
            {
                return $".{field.SourceName()} is not serialized.";
            }
        }

        return null;
    }

    private string? CompareMember(object owner, object restored, TypeShape shape, MemberShape member)
    {
        (object? value, object? copy) = (member.Get(owner), member.Get(restored));

        // A private field that is not stored and starts as null may be a cache that is filled on demand.
        if (member.IsPrivate && ((member.Kind == MemberKind.Unstored && copy is null && shape.Create is null
                && member.IsAssignable && value is not string
                && !(member.IsData && aspects.HasFlag(ValueAspects.Identity)))
            || (!aspects.HasFlag(ValueAspects.MutablePrivateFields)
                && (member.IsAssignable || CollectionAccess.IsMutable(value)))))
        {
            if (member.Kind is MemberKind.Unstored or MemberKind.Index)
                WarnIfOmitted(member, owner, restored);

            return null;
        }

        // Copies of a record share its collections, and treat them as values.
        bool isComputed = member.IsComputed;
        _viewDepth += isComputed ? 1 : 0;
        string? difference = Compare(value, copy, member.Type, mayBeShared: !shape.HasAssignableMember);

        // A getter that answers differently each time, for example from the clock, says nothing about the state.
        if (difference is not null && isComputed && Compare(value, member.Get(owner), member.Type) is not null)
            difference = null;

        _viewDepth -= isComputed ? 1 : 0;
        return difference is null || member.Kind != MemberKind.Unstored ? difference
            : shape.IsCollection ? " is not stored, because JSON has only a collection's elements. Put both in a class."
            : shapes.FaultOf(member) is { } fault ? $" is not restored: {fault} Mark a cache [JsonIgnore]." : Lost;
    }

    private string? CompareElements(IEnumerable value, IEnumerable copy, TypeShape shape)
    {
        if (value is IEnumerator)
            return null; // a lazy query, which may yield something else each time

        bool losesComparer = aspects.HasFlag(ValueAspects.Comparers) && !HaveSameComparer(value, copy, shape.Type);
        if (losesComparer)
        {
            if (!aspects.HasFlag(ValueAspects.ContentOnly))
                return OtherComparer;

            Warn(OtherComparer);
        }

        if (aspects.HasFlag(ValueAspects.Identity) && !AddsAlike(value, copy) && (shape.Type.Is(typeof(ICollection<>))
            || shape.Type.Is(typeof(ISet<>)) || shape.Type.Is(typeof(IDictionary<,>))))
        {
            return ChangedType(value, copy, "Declare it with its own type.");
        }

        Type element = shape.Json?.ElementType ?? typeof(object);
        if (shape.Json?.Kind != JsonTypeInfoKind.Enumerable && value is IDictionary one && copy is IDictionary other
            && one.Count == other.Count && one.Keys.Cast<object>().All(other.Contains))
        {
            foreach (DictionaryEntry entry in one)
            {
                if (Compare(entry.Value, other[entry.Key], element) is { } difference)
                    return $"[]{difference}";
            }

            return null;
        }

        // The order of this set depends on hash codes, and on the history if they collide. A comparer may also sort.
        if (value.GetType().Is(typeof(ImmutableHashSet<>))
            || (losesComparer && shape.Json?.Kind == JsonTypeInfoKind.Enumerable))
        {
            (value, copy) = (Sorted(value), Sorted(copy));
        }

        element = shape.Json?.Kind == JsonTypeInfoKind.Dictionary ? typeof(object) : element;
        using IEnumerator<object?> copies = copy.Cast<object?>().GetEnumerator();
        foreach (object? item in value)
        {
            if (!copies.MoveNext())
                return Lost;

            if (Compare(item, copies.Current, element) is { } difference)
                return $"[]{difference}";
        }

        return copies.MoveNext() ? Lost : null;

        IEnumerable Sorted(IEnumerable items) =>
            items.Cast<object>().OrderBy(item => ToJson(item, element), StringComparer.Ordinal);
    }

    private string ToJson(object value, Type type) => JsonSerializer.Serialize(value, shapes.Options.GetTypeInfo(type));
}
