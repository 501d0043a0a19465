using System.Buffers;
using System.Buffers.Binary;
using System.Collections;
using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Security.Cryptography;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Hashes a command or a request, so that an equal one has the same hash in any process. Not thread-safe.
/// </summary>
/// <remarks>
/// The hash covers the stored fields by name, the elements of collections, and the program's classes where the declared
/// type leaves them open. It leaves out the classes and comparers of collections, the order in sets and dictionaries,
/// caches, and which objects are shared. It also leaves out members that are null, 0 or false, since a later build may
/// have added them. Hashes are stored, so these rules are frozen.
/// </remarks>
/// <param name="catalog">Describes the types.</param>
/// <param name="isShort">Whether 64 bits suffice, which take a fraction of the time.</param>
internal sealed class RequestHash(ShapeCatalog catalog, bool isShort = false)
{
    public const int Size = 16;

    private const int MaxBufferedChars = 256;

    private readonly ArrayBufferWriter<byte> _scalar = new();

    // A stack of the parts of the composite values that are being hashed.
    private readonly List<Part> _parts = [];

    // An object is hashed once, however many paths lead to it. Within its own cycle it counts as 0.
    private Dictionary<object, UInt128>? _known;
    private int _depth;

    // What a list of parts stands for. The values are part of stored hashes.
    private enum Kind
    {
        Sequence = 1,
        Set = 2,
        Object = 3,
        Class = 4,
    }

    /// <summary>The classes that the latest hash has named, with those names.</summary>
    public HashSet<(Shape Shape, string Name)> Classes { get; } = [];

    /// <summary>Whether a local time counts as its moment in UTC, and not as the reading of its clock.</summary>
    public bool ConvertsLocalTimes { get; init; }

    /// <summary>Whether any value so far has had a local time.</summary>
    public bool HasLocalTime { get; private set; }

    private Place Anything => field ??= new Place(catalog, typeof(object), "");

    private Utf8JsonWriter Json => field ??= new Utf8JsonWriter(_scalar, ImageWriter.Options);

    /// <summary>The shape of a value that is hashed by nothing but its fields; null for any other value.</summary>
    public ObjectShape? FieldsOf(object value, Place place) =>
        ShapeOf(value, place) is ObjectShape { Collection: null } fields && !IsWrapper(value, fields)
        && NameOfConstant(value, fields) is null ? fields : null;

    /// <summary>The name of a value's class; null unless it is the program's, and not the declared one.</summary>
    public string? ClassOf(Shape shape, Place place) =>
        shape.Type == place.Type || shape.Type.IsArray || shape.Type.IsFramework() || shape.Type.IsGenerated()
            ? null : catalog.Names.ShortNameOf(shape.Type, place.Type);

    /// <param name="value">The value.</param>
    /// <param name="place">Its declared type; null for object.</param>
    /// <exception cref="SerializationException">The value has a part that cannot be stored.</exception>
    public UInt128 Of(object? value, Place? place = null)
    {
        Classes.Clear();
        try
        {
            return Hash(value, place ?? Anything);
        }
        catch (Exception exception) when (exception is not (SerializationException or OutOfMemoryException))
        {
            throw new SerializationException(exception.Message, exception);
        }
        finally
        {
            _known = null;
            _depth = 0;
            _parts.Clear();
        }
    }

    // The private fields of such a class are only the means by which it holds its elements.
    private static bool IsWrapper(object value, ObjectShape shape) => value is IEnumerable
        && (shape.Type.IsGenerated() || Sequences.IsFSharpList(shape.Type) || IsCollectionOfOthers(shape));

    // Any other enumerable class of .NET or of a package may hold more than its elements.
    private static bool IsCollectionOfOthers(ObjectShape shape) => shape.Type.IsFramework()
        ? shape.Type.IsGenericType || shape.IsUnordered
        : shape is { IsUnordered: true, Package.IsForeign: true };

    // Only their names tell constants without data apart, such as two objects that stand for Open and Closed.
    private static string? NameOfConstant(object value, Shape shape) =>
        shape is RefusedShape or ObjectShape { Slots: [], Collection: null } && shape.Statics is { } statics
        && (shape is RefusedShape || statics.All.Skip(1).Any()) ? statics.NameOf(value) : null;

    private UInt128 OfText(string text) => OfBytes(MemoryMarshal.AsBytes(text.AsSpan()));

    // A few bytes stand for themselves, with their number plus one, which tells no bytes from null.
    private UInt128 OfBytes(ReadOnlySpan<byte> bytes)
    {
        if (isShort && bytes.Length >= Size)
            return new UInt128(upper: ulong.MaxValue, SipHash.Hash(bytes));

        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        if (bytes.Length < Size)
        {
            hash.Clear();
            bytes.CopyTo(hash);
            hash[Size - 1] = (byte)(bytes.Length + 1);
        }
        else
        {
            SHA256.HashData(bytes, hash);
        }

        return BinaryPrimitives.ReadUInt128LittleEndian(hash);
    }

    // Equals ignores the kind and the offset of a time, and the sign of a zero. A database may change them all.
    private static object Normalized(object scalar) => scalar switch
    {
        DateTime { Kind: not DateTimeKind.Utc } time => DateTime.SpecifyKind(time, DateTimeKind.Utc),
        DateTimeOffset { TotalOffsetMinutes: not 0 } time => time.ToUniversalTime(),
        0m => 0m,
        0d => 0d,
        0f => 0f,
        _ => scalar,
    };

    // 1.50 is the same amount as 1.5.
    private static ReadOnlySpan<byte> WithoutTrailingZeros(ReadOnlySpan<byte> json) =>
        json is [not (byte)'"', ..] && json.Contains((byte)'.') && !json.Contains((byte)'E')
            ? json.TrimEnd((byte)'0').TrimEnd((byte)'.') : json;

    private Shape ShapeOf(object value, Place place) =>
        place.Shape is ScalarShape or ConvertedShape ? place.Shape : catalog.Of(value.GetType());

    private UInt128 Hash(object? value, Place place)
    {
        if (value is null)
            return 0;

        Shape shape = ShapeOf(value, place);
        UInt128 content = shape switch
        {
            ScalarShape when value is string { Length: > MaxBufferedChars } text => OfText(text),
            ScalarShape scalar => HashScalar(value, scalar),
            ConvertedShape converted => HashConverted(value, converted),
            _ => HashOnce(value, shape, place),
        };
        bool isQuery = shape is RefusedShape && value is IEnumerable;
        if (isQuery || ClassOf(shape, place) is not { } name)
            return content;

        Classes.Add((shape, name));
        _parts.Add(new Part(OfText(name), content));
        return PopParts(_parts.Count - 1, Kind.Class);
    }

    /// <summary>Hashes the parts from an index on, and removes them. Their order counts only in a sequence.</summary>
    private UInt128 PopParts(int start, Kind kind)
    {
        if (kind != Kind.Sequence)
            CollectionsMarshal.AsSpan(_parts)[start..].Sort(Part.Compare);

        _parts.Add(new Part((uint)kind, 0));
        UInt128 hash = OfBytes(MemoryMarshal.AsBytes(CollectionsMarshal.AsSpan(_parts)[start..]));
        CollectionsMarshal.SetCount(_parts, start);
        return hash;
    }

    private UInt128 HashScalar(object value, ScalarShape shape)
    {
        if (value is DateTime { Kind: DateTimeKind.Local } local)
        {
            HasLocalTime = true;
            value = ConvertsLocalTimes ? local.ToUniversalTime() : value;
        }

        shape.Write(RestartJson(), Normalized(value));
        Json.Flush();
        return OfBytes(WithoutTrailingZeros(_scalar.WrittenSpan));
    }

    private UInt128 HashConverted(object value, ConvertedShape shape)
    {
        shape.Write(RestartJson(), value);
        Json.Flush();
        return shape.IsUnordered ? JsonDigest.Of(_scalar.WrittenSpan) : OfBytes(_scalar.WrittenSpan);
    }

    private Utf8JsonWriter RestartJson()
    {
        _scalar.ResetWrittenCount();
        Json.Reset();
        return Json;
    }

    private UInt128 HashOnce(object value, Shape shape, Place place)
    {
        if (place.IsReference && !(_known ??= new(ReferenceEqualityComparer.Instance)).TryAdd(value, 0))
            return _known[value];

        if (++_depth > ImageWriter.MaxDepth)
            throw new SerializationException($"Objects are nested over {ImageWriter.MaxDepth} deep.");

        UInt128 hash = HashContent(value, shape, place);
        _depth--;
        if (place.IsReference)
            _known![value] = hash;

        return hash;
    }

    private UInt128 HashContent(object value, Shape shape, Place place) => shape switch
    {
        _ when NameOfConstant(value, shape) is { } name => OfText(name),
        CodeShape => 0,
        PartsShape { IsCode: { } isCode } when isCode(value) => 0,
        PartsShape when value is JsonElement json => (ulong)ValueHash.OfJson(json, keepsOrder: true),
        PartsShape parts when !shape.IsUnordered => HashParts(value, parts, place),
        ObjectShape fields when !IsWrapper(value, fields) => HashFields(value, fields),
        CollectionShape { Value: { } second } queue when value is not IEnumerable => HashPairs(value, queue, second),
        _ when value is IEnumerable items => HashElements(items, shape, ElementsOf(place)),
        _ => throw ((RefusedShape)shape).Refusal,
    };

    private Place ElementsOf(Place place) =>
        Sequences.ContentOf(Sequences.ClassFor(place, catalog), catalog) is { Value: null } declared
            ? declared.Key : Anything;

    private UInt128 HashParts(object value, PartsShape shape, Place place)
    {
        object?[] parts = shape.Split(value);
        if (shape.Parts is [{ Shape: ArrayShape array }] && parts[0] is Array items)
            return HashElements(items, array, ElementsOf(place)); // as in an ImmutableArray

        int start = _parts.Count;
        for (int i = 0; i < parts.Length; i++)
            _parts.Add(new Part(0, Hash(parts[i], shape.Parts[i])));

        return PopParts(start, Kind.Sequence);
    }

    private UInt128 HashFields(object value, ObjectShape shape)
    {
        shape.Callbacks?.OnSerializing?.Invoke(value);
        int start = _parts.Count;
        foreach (Slot slot in shape.Slots)
        {
            object? part = slot.Field.GetValue(value);
            bool isUnset = part is null || (!slot.AllowsNull && InitialValue.IsZero(part));
            if (!isUnset && !slot.IsDerived)
                _parts.Add(new Part(OfBytes(slot.Utf8Name), Hash(part, slot)));
        }

        if (shape.Collection is { } inherited)
            _parts.Add(new Part(0, HashContent(value, inherited, new Place(catalog, inherited.Type, ""))));

        shape.Callbacks?.OnSerialized?.Invoke(value);
        return PopParts(start, Kind.Object);
    }

    // A priority queue has pairs, but is not enumerable.
    private UInt128 HashPairs(object queue, CollectionShape shape, Place second)
    {
        int start = _parts.Count;
        foreach ((object? element, object? priority) in shape.Entries(queue))
            _parts.Add(new Part(Hash(element, shape.Key), Hash(priority, second)));

        return PopParts(start, Kind.Set);
    }

    private UInt128 HashElements(IEnumerable items, Shape shape, Place element)
    {
        int start = _parts.Count;
        if (items is Array { Rank: > 1 } grid)
            _parts.Add(new Part(Hash(ArrayShape.BoundsOf(grid), Anything), 0));

        if (items is IEnumerable<byte> bytes && !shape.IsUnordered)
        {
            _parts.Add(new Part(OfBytes(bytes as byte[] ?? [.. bytes]), 0));
        }
        else
        {
            foreach (object? item in items)
                _parts.Add(new Part(0, Hash(item, element)));
        }

        return PopParts(start, shape.IsUnordered ? Kind.Set : Kind.Sequence);
    }

    /// <summary>The hash of a field or an element, and that of its name or key, if it has one.</summary>
    private readonly record struct Part(UInt128 Label, UInt128 Value)
    {
        public static int Compare(Part one, Part other) => (one.Label, one.Value).CompareTo((other.Label, other.Value));
    }
}
