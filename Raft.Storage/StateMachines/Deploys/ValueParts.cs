using System.Buffers;
using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Specialized;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>A field, an element or another part of a value.</summary>
/// <param name="Label">Tells it from the holder's other parts, by its name or its position.</param>
/// <param name="Value">Its value.</param>
/// <param name="Place">Its declared type, if it has one.</param>
/// <param name="IgnoresOrder">Whether the sequences in it count as sets (<see cref="DigestRules"/>).</param>
internal readonly record struct ValuePart(long Label, object? Value, Place? Place, bool IgnoresOrder);

/// <summary>
/// Takes values apart for a <see cref="FieldDigest"/>. It leaves out what is no acknowledged data: the classes,
/// comparers and layouts of collections, the order in sets and dictionaries, hash codes, and whether a Lazy has run.
/// </summary>
/// <param name="rules">What else to leave out.</param>
/// <param name="sortsTables">Whether to list the elements of sets and dictionaries in the order of their keys.</param>
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "FrameworkTypes keeps the members of a Memory.")]
internal sealed class ValueParts(DigestRules rules, bool sortsTables)
{
    private const long Unknown = -6;
    private const long ViewLabel = -7;
    private const long CaseLabel = -8;
    private const long PairSeed = -9;

    // How many levels of a key's members decide its position among the sorted keys.
    private const int KeyDepth = 3;

    // The hashes of arrays of at least this length are remembered, because many objects may share one.
    private const int LargeBytes = 4096;

    private readonly Dictionary<ObjectShape, ClassPlan> _plans = [];
    private readonly ConditionalWeakTable<byte[], StrongBox<long>> _largeArrays = [];
    private readonly ArrayBufferWriter<byte> _converted = new();

    /// <summary>Whether a value was met that cannot be stored, so that its content is unknown.</summary>
    public bool HasMetUnknown { get; private set; }

    /// <returns>
    /// The hash of the value itself; the object by which it is recognized again, if any; and its parts, which are null
    /// if the hash is final.
    /// </returns>
    public (long Seed, object? Identity, IEnumerable<ValuePart>? Parts) Describe(ValuePart part)
    {
        if (part.Value is not { } value)
            return (ValueHash.Null, null, null);
        if (value is Pair pair)
            return (PairSeed, null, [pair.Key, pair.Value]);

        Shape shape = part.Place?.Shape is ScalarShape or ConvertedShape
            ? part.Place.Shape : rules.Catalog.Of(value.GetType());
        if (TryHashWhole(value, shape, part.IgnoresOrder) is { } hash)
            return (hash, null, null);

        object? identity = shape.Type.IsValueType ? null : value;
        switch (shape)
        {
            case CollectionShape collection:
                return (SeedOf(value), identity, EntriesOf(value, collection, part.IgnoresOrder));
            case ObjectShape fields:
                return (PlanOf(fields).Seed, identity, FieldsOf(value, fields, part.IgnoresOrder));
            case PartsShape when value is Hashtable table:
                return (ValueHash.Collection, identity, ElementsOf(table, keepsOrder: false, part.IgnoresOrder));
            case PartsShape { Parts: [{ Shape: ArrayShape array } only] } wrapper:
                // An ImmutableArray counts as its array, and a default one as an empty one.
                return Describe(part with { Value = wrapper.Split(value)[0] ?? array.Empty, Place = only });
            default:
                return (ValueHash.OfText(shape.Type.Name), identity, PartsOf(value, (PartsShape)shape, part));
        }
    }

    // Only the name tells constants without data apart, such as two objects that stand for Open and Closed.
    private static string? FindNameOfConstant(object value, Shape shape)
    {
        if (shape.Statics?.NameOf(value) is not { } name)
            return null;

        bool hasNoData = shape is ObjectShape { Slots: [], Collection: null } && shape.Statics.All.Skip(1).Any();
        return hasNoData || shape is RefusedShape || shape.Statics.IsSingleton(name) ? name : null;
    }

    private static long SeedOf(object collection) => collection is Array { Rank: > 1 } grid
        ? ArrayShape.BoundsOf(grid).Aggregate(ValueHash.Collection, (seed, bound) => ValueHash.Labeled(seed, bound))
        : ValueHash.Collection;

    private static bool KeepsOrder(CollectionShape shape) => shape.Type.Is(typeof(OrderedDictionary<,>))
        || (shape is { ComparesKeys: false, Value: null } && !shape.Type.Is(typeof(ConcurrentBag<>)));

    private static IEnumerable<ValuePart> PartsOf(object value, PartsShape shape, ValuePart whole) =>
        shape.Split(value).Select((part, i) => whole with { Label = i + 1, Value = part, Place = shape.Parts[i] });

    private static IEnumerable<(object? Key, object? Value)> PairsOf(IDictionary map)
    {
        for (IDictionaryEnumerator pairs = map.GetEnumerator(); pairs.MoveNext();)
            yield return (pairs.Key, pairs.Value);
    }

    // A class of .NET, such as Claim, may create an empty collection when that is first read.
    private static object? ValueIn(Slot slot, object holder)
    {
        object? value = slot.Field.GetValue(holder);
        Type owner = slot.Field.DeclaringType!;
        return value is ICollection { Count: 0 } && owner.IsClass && owner.IsFramework() ? null : value;
    }

    // A default ArraySegment throws when it is enumerated.
    private static bool IsDefaultSegment(object value) =>
        value.GetType().Is(typeof(ArraySegment<>)) && value.Equals(value.GetType().Zero());

    private long? TryHashWhole(object value, Shape shape, bool ignoresOrder)
    {
        if (FindNameOfConstant(value, shape) is { } name)
            return ValueHash.Labeled(ValueHash.OfText(shape.Type.Name), ValueHash.OfText(name));

        HasMetUnknown |= shape is RefusedShape;
        return shape switch
        {
            ScalarShape scalar => ValueHash.OfScalar(value, scalar),
            ConvertedShape converted => HashConverted(value, converted),
            RefusedShape => Unknown,
            CodeShape or PartsShape { IsCode: not null } => ValueHash.Null,
            ArrayShape when shape.Type == typeof(byte[]) && !ignoresOrder => HashBytes((byte[])value),
            PartsShape => TryHashByText(value, ignoresOrder),
            _ => null,
        };
    }

    // The stored text of JSON has the spelling of its numbers, and that of a time zone has this machine's rules.
    private static long? TryHashByText(object value, bool ignoresOrder) => value switch
    {
        JsonElement json => ValueHash.OfJson(json, !ignoresOrder),
        JsonDocument json => ValueHash.OfJson(json.RootElement, !ignoresOrder),
        JsonNode json => ValueHash.OfJson(JsonElement.Parse(json.ToJsonString(), ImageFormat.AnyDepth), !ignoresOrder),
        TimeZoneInfo zone => ValueHash.OfText(zone.Id),
        _ => null,
    };

    private long HashBytes(byte[] bytes) => ValueHash.Collection + (bytes.Length < LargeBytes
        ? ValueHash.OfElements(bytes)
        : _largeArrays.GetValue(bytes, static large => new(ValueHash.OfElements(large))).Value);

    // JSON cannot tell a list from a set, so the order in what a converter writes does not count.
    private long HashConverted(object value, ConvertedShape shape)
    {
        _converted.ResetWrittenCount();
        using (Utf8JsonWriter json = new(_converted, ImageWriter.Options))
            shape.Write(json, value);

        JsonElement written = JsonElement.Parse(_converted.WrittenSpan, ImageFormat.AnyDepth);
        return ValueHash.Labeled(ValueHash.OfText(shape.Type.Name), ValueHash.OfJson(written, keepsOrder: false));
    }

    private ClassPlan PlanOf(ObjectShape shape) =>
        _plans.TryGetValue(shape, out ClassPlan? plan) ? plan : _plans[shape] = new ClassPlan(shape, rules);

    private IEnumerable<ValuePart> FieldsOf(object value, ObjectShape shape, bool ignoresOrder)
    {
        shape.Callbacks?.OnSerializing?.Invoke(value);
        try
        {
            ClassPlan plan = PlanOf(shape);
            bool isUnnamed = value is ITuple or IUnion; // a change of type shows only at the member that holds it
            foreach ((Slot slot, long label, bool hasOtherKind) in plan.Members)
            {
                object? part = ValueIn(slot, value);
                yield return new ValuePart(label, part, slot, hasOtherKind || (isUnnamed && ignoresOrder));
            }

            // The case counts even if it is a number or a collection, whose types count nowhere else.
            if (value is IUnion { Value: { } chosen })
                yield return new ValuePart(CaseLabel, rules.Catalog.Of(chosen.GetType()).Type.Name, null, false);

            foreach (ValuePart part in ViewOf(value, shape, plan, ignoresOrder))
                yield return part;
        }
        finally
        {
            shape.Callbacks?.OnSerialized?.Invoke(value);
        }
    }

    private IEnumerable<ValuePart> ViewOf(object value, ObjectShape shape, ClassPlan plan, bool ignoresOrder)
    {
        if (shape.Collection is { } collection)
            return EntriesOf(value, collection, ignoresOrder);

        return plan.View switch
        {
            ClassView.Elements when !IsDefaultSegment(value) =>
                ElementsOf((IEnumerable)value, plan.KeepsOrder, ignoresOrder),
            ClassView.Memory => ElementsOf(
                (Array)shape.Type.GetMethod(nameof(Memory<>.ToArray))!.Invoke(value, null)!, true, ignoresOrder),
            ClassView.Text => [new(ViewLabel, value.ToString(), null, false)],
            ClassView.Message => [new(ViewLabel, ((Exception)value).Message, null, false)],
            ClassView.Json => [new(ViewLabel, HashPublicMembers(value, plan), null, false)],
            _ => [],
        };
    }

    private long HashPublicMembers(object value, ClassPlan plan)
    {
        try
        {
            JsonTypeInfo contract = rules.Catalog.Json.GetTypeInfo(value.GetType());
            return ValueHash.OfJson(
                JsonSerializer.SerializeToElement(value, contract), keepsOrder: false,
                skips: name => plan.AddedNames.Contains(StoredMembers.Stem(name)));
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            HasMetUnknown = true; // the object has a cycle, or a property has thrown
            return Unknown;
        }
    }

    private IEnumerable<ValuePart> EntriesOf(object collection, CollectionShape shape, bool ignoresOrder)
    {
        ValuePart key = new(ValueHash.Anywhere, null, shape.Key, ignoresOrder);
        IEnumerable<ValuePart> parts = shape.Value is null
            ? shape.Entries(collection).Select(entry => key with { Value = entry.Key })
            : Paired(shape.Entries(collection), key, key with { Place = shape.Value });
        return Arranged(parts, KeepsOrder(shape) && !ignoresOrder);
    }

    private IEnumerable<ValuePart> ElementsOf(IEnumerable items, bool keepsOrder, bool ignoresOrder)
    {
        ValuePart any = new(ValueHash.Anywhere, null, null, ignoresOrder);
        IEnumerable<ValuePart> parts = items switch
        {
            IDictionary map => Paired(PairsOf(map), any, any),
            NameValueCollection map =>
                Paired(map.AllKeys.Select(key => ((object?)key, (object?)map.GetValues(key))), any, any),
            _ => items.Cast<object?>().Select(item => any with { Value = item }),
        };
        return Arranged(parts, keepsOrder && !ignoresOrder);
    }

    private static IEnumerable<ValuePart> Paired(
        IEnumerable<(object? Key, object? Value)> pairs, ValuePart key, ValuePart value) =>
        pairs.Select(pair => key with
        {
            Value = new Pair(key with { Label = 1, Value = pair.Key }, value with { Label = 2, Value = pair.Value }),
            Place = null,
        });

    private IEnumerable<ValuePart> Arranged(IEnumerable<ValuePart> parts, bool keepsOrder) =>
        keepsOrder ? parts.Select(static (part, index) => part with { Label = index + 1 })
        : sortsTables ? parts.OrderBy(part => SortKeyOf((part.Value as Pair)?.Key ?? part, KeyDepth))
        : parts;

    /// <summary>Hashes the first levels of a key, without the elements of its collections.</summary>
    private long SortKeyOf(ValuePart key, int depth)
    {
        (long seed, _, IEnumerable<ValuePart>? parts) = Describe(key);
        if (parts is null || depth == 0 || key.Value is IEnumerable)
            return seed;

        return parts.Aggregate(seed, (sum, part) => sum + ValueHash.Labeled(part.Label, SortKeyOf(part, depth - 1)));
    }

    /// <summary>A key and its value, which are alike in every kind of dictionary.</summary>
    private sealed record Pair(ValuePart Key, ValuePart Value);
}
