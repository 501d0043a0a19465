using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Describes how the serializer stores the values of one runtime type in an image. Each subclass is one way to do so,
/// and the ShapeCatalog chooses among them.
/// </summary>
internal abstract class Shape(Type type)
{
    private const int MaxDepth = 16;

    private static readonly Type[] SetsAndMaps =
    [
        typeof(IDictionary), typeof(IDictionary<,>), typeof(IReadOnlyDictionary<,>), typeof(ISet<>),
        typeof(IReadOnlySet<>), typeof(IImmutableSet<>), typeof(ConcurrentBag<>),
    ];

    private bool? _isDeeplyImmutable;
    private bool? _isUnordered;

    public Type Type { get; } = type;

    /// <summary>The instances in static fields, which an image can refer to by name; null if there are none.</summary>
    public StaticInstances? Statics { get; set; }

    /// <summary>
    /// Whether the program has another class with this short name, which a reader could mistake for this one. The
    /// writer caches the answer here; null until then.
    /// </summary>
    public bool? HasNamesake { get; set; }

    /// <summary>Whether a value can change, apart from the objects that it refers to.</summary>
    public virtual bool IsMutable => false;

    /// <summary>Whether the type alone shows that nothing in a value can change. Such values have no cycles.</summary>
    public bool IsDeeplyImmutable => _isDeeplyImmutable ??= IsImmutableWithin([]);

    /// <summary>Whether it is a set or a dictionary, whose order does not tell equal values apart.</summary>
    public bool IsUnordered => _isUnordered ??= IsSetOrMap(Type);

    /// <summary>Where a value holds other values.</summary>
    public virtual IEnumerable<Place> Places => [];

    /// <summary>The places whose values decide whether this one can change.</summary>
    public virtual IEnumerable<Place> Contents => Places;

    // An OrderedDictionary is a list too.
    [UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "A hash of the order is the stricter one.")]
    private static bool IsSetOrMap(Type type) =>
        type.GetInterfaces().Append(type).Select(TypeFacts.Definition).ToArray() is var kinds
        && kinds.Any(SetsAndMaps.Contains) && !kinds.Contains(typeof(IList));

    private bool IsImmutableWithin(HashSet<Shape> enclosing)
    {
        // "enclosing" has the shapes on the path to this one. A type that contains itself may form cycles, and so does
        // not qualify. The depth limit stops the recursion for generic types that expand forever.
        if (IsMutable || enclosing.Count > MaxDepth || !enclosing.Add(this))
            return false;

        // A place whose type is not sealed might hold a mutable subclass.
        bool isImmutable = Contents.All(place => place.Type.IsSealed
            && (place.Shape._isDeeplyImmutable ??= place.Shape.IsImmutableWithin(enclosing)));
        enclosing.Remove(this);
        return isImmutable;
    }
}

/// <summary>A field, an element or the root: where a value of a declared type is held.</summary>
/// <param name="catalog">Resolves the shape on first use, because types can be recursive.</param>
/// <param name="declared">The declared type.</param>
/// <param name="name">Its part of a path in a message.</param>
/// <param name="converted">The shape, if the member has a converter of its own.</param>
internal class Place(ShapeCatalog catalog, Type declared, string name, Shape? converted = null)
{
    public Type Type { get; } = Nullable.GetUnderlyingType(declared) ?? declared;

    public string Name { get; } = name;

    public bool IsReference { get; } = !declared.IsValueType;

    public bool AllowsNull { get; } = !declared.IsValueType || declared.Is(typeof(Nullable<>));

    /// <summary>Whether the warning was logged that this place stores private fields of a third-party class.</summary>
    public bool HasWarned { get; set; }

    /// <summary>The shape that a reader assumes unless the stored value names another type in "$type".</summary>
    public Shape Shape => field ??= converted ?? catalog.ImpliedBy(Type);
}

/// <summary>
/// A type that cannot be stored exactly, or is abstract. Storing or reading its content throws Refusal, but an instance
/// in a static field can still be stored by name.
/// </summary>
internal sealed class RefusedShape(Type type, string reason) : Shape(type)
{
    public override bool IsMutable => true;

    public SerializationException Refusal => new($"{Type.DisplayName()} {reason}");
}

/// <summary>
/// A comparer made from a lambda, which cannot be stored as data. The image only says where a reader gets one: from a
/// constructor, a static field or the initial state.
/// </summary>
internal sealed class CodeShape(Type type) : Shape(type)
{
    public override bool IsMutable => true;
}

/// <summary>A type or member that is stored by the program's JsonConverter, which is trusted to lose nothing.</summary>
internal sealed class ConvertedShape(ShapeCatalog catalog, Type type, JsonTypeInfo json) : Shape(type)
{
    // The start of the last object that passed the check in Read, such as {"x":. Objects that start alike skip it.
    private byte[]? _ownStart;
    private bool _hasTestedConverter;

    public override bool IsMutable => true;

    /// <summary>
    /// Writes a value. The first one is also read back to test the converter, because a large snapshot is not read back
    /// as a whole.
    /// </summary>
    public void Write(Utf8JsonWriter writer, object value)
    {
        if (!_hasTestedConverter)
        {
            Read(JsonSerializer.SerializeToUtf8Bytes(value, json));
            _hasTestedConverter = true;
        }

        JsonSerializer.Serialize(writer, value, json);
    }

    /// <summary>
    /// Reads a value, but refuses fields that were stored before the converter was added. A lenient converter would
    /// silently turn them into an empty value.
    /// </summary>
    public object? Read(ReadOnlySpan<byte> value)
    {
        object? read = JsonSerializer.Deserialize(value, json);
        if (!value.StartsWith("{\""u8) || (_ownStart is { } own && value.StartsWith(own)))
            return read;

        // The first property decides. The data predates the converter if that property is a marker of the image format
        // or a field of the class, and the converter does not write it for the value that it has just read. For
        // example, {"Cents":5} is refused if Cents is a field, and the converter writes the result as {"amount":0}.
        ReadOnlySpan<byte> start = value[..(value.IndexOf((byte)':') + 1)];
        string name = Encoding.UTF8.GetString(start).Trim('{', '"', ':');
        if (IsMarkerOrField(name)
            && JsonSerializer.SerializeToUtf8Bytes(read, json).AsSpan().IndexOf(start[1..]) < 0)
        {
            throw new FormatException($"The converter of {Type.DisplayName()} has not written this data.");
        }

        _ownStart = start.ToArray();
        return read;
    }

    /// <summary>Whether the converter reads an object back as that very instance, as from a registry.</summary>
    public bool KeepsIdentity(object value)
    {
        try
        {
            return JsonSerializer.Deserialize(JsonSerializer.SerializeToUtf8Bytes(value, json), json) == value;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return false; // the snapshot or the command reports this
        }
    }

    private bool IsMarkerOrField(string name) => name is "$type" or "$id" or "$ref" or "$static" or "$json"
        || (catalog.WithoutConverter(Type) is ObjectShape fields && fields.TryFind(name, out _));
}

/// <summary>A .NET type that is stored as "parts", the arguments from which it can be created again.</summary>
internal sealed class PartsShape(Type type, Place[] parts, Func<object, object?[]> split, Func<object?[], object> join)
    : Shape(type)
{
    public Place[] Parts => parts;

    public bool CanChange { get; init; }

    /// <summary>
    /// Set for a Lazy. It tests whether the value has not run yet, and so holds code instead of parts.
    /// </summary>
    public Func<object, bool>? IsCode { get; init; }

    /// <summary>Whether a value is written as one string, without an array around it.</summary>
    public bool IsText => parts is [{ } only] && only.Type == typeof(string);

    /// <summary>
    /// Whether Join is taken to parse text, as for a Uri. A class may reject text that it has printed, so a writer
    /// tests Join.
    /// </summary>
    public bool IsParsed { get; } = !type.IsGenericType && Array.Exists(parts, part => part.Type == typeof(string));

    public override bool IsMutable => CanChange;

    public override IEnumerable<Place> Places => parts;

    // Nobody can change the array inside an ImmutableArray.
    public override IEnumerable<Place> Contents =>
        parts.SelectMany(part => part.Shape is ArrayShape array ? array.Places : [part]);

    public object?[] Split(object value) => split(value);

    public object Join(object?[] values) => join(values);
}
