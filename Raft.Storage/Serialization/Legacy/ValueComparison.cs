using System.Collections;
using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Compares a value with its deserialized copy, object by object. Comparing their JSON would miss exactly what JSON
/// omits. An instance makes one comparison. Each Compare method returns null for equal values, and otherwise the path
/// to the difference with its description, such as ".Items[].Name is not restored."
/// </summary>
/// <remarks>This serves the JSON format of release 0.4.0, which does not store every field.</remarks>
/// <param name="shapes">The members of the types.</param>
/// <param name="toleratesForms">
/// Whether two changes that lose no data count as equal: a member declared as object comes back as raw JSON (a
/// JsonElement or JsonNode), or a set that has lost its comparer comes back in another order.
/// </param>
/// <param name="contract">Reads raw JSON.</param>
internal sealed class ValueComparison(TypeShapes shapes, bool toleratesForms, JsonContract contract)
{
    private const string NotRestored = " is not restored.";

    // Every object that is nested deeper than this is remembered, so that a cycle ends.
    private const int CycleDepth = 8;

    private Dictionary<object, object>? _visitedPairs;
    private int _depth;

    /// <summary>Describes the first difference with its path; null if there is none.</summary>
    public string? FindDifference(object? value, object? copy, Type declared) =>
        Compare(value, copy, declared) is { } difference ? declared.DisplayName() + difference : null;

    private static bool HaveSameComparer(object value, object copy, Type declared)
    {
        if (HasNoLookups(declared))
            return true;

        (object? one, object? other) = (CustomComparer(value), CustomComparer(copy));
        // Comparers of one class count as the same, except StringComparers, whose instances differ in their rules.
        return Equals(one, other) || (one is not StringComparer && one?.GetType() == other?.GetType());

        static object? CustomComparer(object collection) =>
            CollectionAccess.KindOf(collection) is { } kind && !CollectionAccess.HasDefaultComparer(kind)
                ? kind.Comparer : null;
    }

    private static string DescribeChangedType(object value, object copy, string remedy) =>
        $" is a {value.GetType().DisplayName()}, but is read back as a {copy.GetType().DisplayName()}. {remedy}";

    // These interfaces offer no search by key, so the comparer of the collection behind them is ignored.
    private static bool HasNoLookups(Type declared) =>
        declared.Is(typeof(IEnumerable<>)) || declared.Is(typeof(IReadOnlyCollection<>));

    private static bool HaveSameKeys(IDictionary one, IDictionary other) =>
        one.Count == other.Count && one.Keys.Cast<object>().All(other.Contains);

    /// <summary>
    /// First settles the values that are compared as a whole. Converters and raw JSON come before the check of the
    /// runtime types, because their copies may be of another type. What remains is compared by elements and members.
    /// </summary>
    private string? Compare(object? value, object? copy, Type declared)
    {
        if (ReferenceEquals(value, copy))
            return null;

        // Exactly one side is null. It equals a JsonElement that holds JSON's null.
        if (value is null || copy is null)
            return (value ?? copy) is JsonElement { ValueKind: JsonValueKind.Null } ? null : NotRestored;

        Type type = value.GetType();
        if (type.IsScalar() && value.Equals(copy))
            return null;

        TypeShape shape = shapes.Of(declared);
        // The kind None means that a converter writes the value as a whole. The type object has that kind too, but its
        // values are judged by their runtime types below.
        if (shape is { Json.Kind: JsonTypeInfoKind.None, Fault: null } && declared != typeof(object))
            return CompareConverted(value, copy, shape.Json);

        if (toleratesForms && copy is JsonElement or JsonNode && type != copy.GetType())
        {
            using JsonDocument? parsed = copy is JsonNode node ? JsonDocument.Parse(node.ToJsonString()) : null;
            return CompareWithRawJson(value, parsed?.RootElement ?? (JsonElement)copy);
        }

        // A collection declared as an interface may change its class, as when an array comes back as a List.
        bool isCollection = value is IEnumerable and not string && copy is IEnumerable;
        if (type != copy.GetType() && !(isCollection && declared.IsInterface))
        {
            return DescribeChangedType(value, copy, declared.IsIn("System") ? "Declare it with its own type."
                : $"Add [JsonDerivedType(typeof({type.Name}), \"{type.Name}\")] to {declared.DisplayName()}.");
        }

        if (type.IsScalar())
            return NotRestored;

        if (!isCollection && type != shape.Type)
            return Compare(value, copy, type); // again, with the members of the runtime type

        // Native AOT shows no fields of a type that JSON cannot write, such as BigInteger, so Equals must decide.
        if (shape is { Fault: not null, Members: [], Json.Kind: JsonTypeInfoKind.Object } && type.IsIn("System"))
            return value.Equals(copy) ? null : $" is not restored, because {type.DisplayName()} {shape.Fault}";

        // If this pair was met before, that first visit reports any difference.
        if (!type.IsValueType && _depth > CycleDepth)
        {
            _visitedPairs ??= new Dictionary<object, object>(ReferenceEqualityComparer.Instance);
            if (!_visitedPairs.TryAdd(value, copy) && _visitedPairs[value] == copy)
                return null;
        }

        RuntimeHelpers.EnsureSufficientExecutionStack();
        _depth++;
        // Compare any elements, and then the members. Skip the members of an enumerable whose declared type is not a
        // JSON collection.
        string? difference = (isCollection ? CompareElements((IEnumerable)value, (IEnumerable)copy, shape) : null)
            ?? (isCollection && !shape.IsCollection ? null : CompareMembers(value, copy, shape));
        _depth--;
        return difference;
    }

    /// <summary>Checks that JSON holds all of a value, so that a reader who knows the type can rebuild it.</summary>
    private string? CompareWithRawJson(object value, JsonElement json)
    {
        Type type = value.GetType();
        if (value is JsonNode or JsonDocument or JsonElement || type == typeof(object))
            return null;

        // Queries and read-only wrappers cannot be deserialized, but consist only of their elements. A LINQ query is
        // recognized by being its own IEnumerator.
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
            return DescribeChangedType(value, json, "Declare it with its own type.");
        }
    }

    /// <summary>Compares values that a converter writes as a whole. The program's own converters are trusted.</summary>
    private string? CompareConverted(object value, object copy, JsonTypeInfo json) => value switch
    {
        _ when !json.Converter.GetType().IsIn("System.Text.Json") => null,
        byte[] bytes => bytes.AsSpan().SequenceEqual((byte[])copy) ? null : NotRestored,
        string text when text.EnumerateRunes().Contains(System.Text.Rune.ReplacementChar) =>
            " is not valid Unicode. Do not split surrogate pairs, and keep binary data in a byte[].",
        _ => ToJson(value, json.Type) == ToJson(copy, json.Type) ? null : NotRestored,
    };

    private string? CompareMembers(object value, object copy, TypeShape shape)
    {
        foreach (MemberShape member in shape.Members)
        {
            // An Index is a private field such as _ordersById beside a public list Orders, and is not stored. It may
            // differ if the class seems to rebuild it on demand: its copy is null and assignable, or is not null and
            // the field is named like a cache.
            bool mayBeRebuilt = member.Kind == MemberKind.Index && TypeShapes.MayBeRebuilt(member, member.Get(copy));
            if (!mayBeRebuilt && CompareMember(value, copy, shape, member) is { } difference)
                return $".{member.Name}{difference}";
        }

        return null;
    }

    private string? CompareMember(object owner, object restored, TypeShape shape, MemberShape member)
    {
        (object? value, object? copy) = (member.Get(owner), member.Get(restored));

        // A private field that is not stored and comes back as null may be a cache that is filled on demand. That is
        // not assumed for a string, or if shape.Create is set: System.Text.Json could then use no constructor of the
        // owner, so the one that fills the field may not have run.
        if (member is { IsPrivate: true, Kind: MemberKind.Unstored, IsAssignable: true } && copy is null
            && shape.Create is null && value is not string)
        {
            return null;
        }

        // A getter that answers differently each time, for example from the clock, says nothing about the state.
        string? difference = Compare(value, copy, member.Type);
        if (difference is not null && member.IsComputed && Compare(value, member.Get(owner), member.Type) is not null)
            difference = null;

        return difference;
    }

    private string? CompareElements(IEnumerable value, IEnumerable copy, TypeShape shape)
    {
        if (value is IEnumerator)
            return null; // a lazy query, which may yield something else each time

        bool losesComparer = toleratesForms && !HaveSameComparer(value, copy, shape.Type);
        Type element = shape.Json?.ElementType ?? typeof(object);
        // Dictionaries with the same keys are compared key by key, in any order.
        if (shape.Json?.Kind != JsonTypeInfoKind.Enumerable && value is IDictionary one && copy is IDictionary other
            && HaveSameKeys(one, other))
        {
            foreach (DictionaryEntry entry in one)
            {
                if (Compare(entry.Value, other[entry.Key], element) is { } difference)
                    return $"[]{difference}";
            }

            return null;
        }

        // Ignore the order where it cannot be restored: that of an ImmutableHashSet depends on hash codes and on its
        // history, and a lost comparer may have sorted the original.
        if (value.GetType().Is(typeof(ImmutableHashSet<>))
            || (losesComparer && shape.Json?.Kind == JsonTypeInfoKind.Enumerable))
        {
            (value, copy) = (SortedByJson(value), SortedByJson(copy));
        }

        // A dictionary yields pairs here, whereas its element type is that of its values.
        element = shape.Json?.Kind == JsonTypeInfoKind.Dictionary ? typeof(object) : element;
        using IEnumerator<object?> copies = copy.Cast<object?>().GetEnumerator();
        foreach (object? item in value)
        {
            if (!copies.MoveNext())
                return NotRestored;

            if (Compare(item, copies.Current, element) is { } difference)
                return $"[]{difference}";
        }

        return copies.MoveNext() ? NotRestored : null;

        IEnumerable SortedByJson(IEnumerable items) =>
            items.Cast<object>().OrderBy(item => ToJson(item, element), StringComparer.Ordinal);
    }

    private string ToJson(object value, Type type) => JsonSerializer.Serialize(value, shapes.Options.GetTypeInfo(type));
}
