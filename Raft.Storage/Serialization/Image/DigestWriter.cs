using System.Buffers;
using System.Collections;
using System.Runtime.Serialization;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Writes a typed state's stored values for a digest. The output is JSON, which <see cref="JsonDigest"/> hashes
/// regardless of order. It leaves out what may differ between healthy nodes: which equal objects are one instance, the
/// classes and internal layouts of collections, hash codes, and whether a Lazy has run.
/// </summary>
/// <remarks>
/// A value is written as a tree if it can be. A graph with many paths or a long chain is written as <i>rows</i>, one
/// for each object that can change. A row shows another such object only by a summary: its immutable members and the
/// sizes of its collections. Thus the rows grow with the number of references and not of paths.
/// </remarks>
internal sealed class DigestWriter(ShapeCatalog catalog, Utf8JsonWriter json, long limit)
{
    // Shared objects are written once for each path to them, and cycles can make very many paths.
    private const int MaxCyclicBytes = 1024 * 1024;
    private const int MaxRowBytes = 1 << 30;

    // The objects on the path from the root. Meeting one of them again means a cycle.
    private readonly HashSet<object> _enclosing = new(ReferenceEqualityComparer.Instance);
    private long _limit = limit;

    // The objects that have been summarized, and may still need their own rows. It also selects the mode: a writer that
    // is created with a queue writes rows, and one with null writes a tree.
    private Queue<object>? _awaitingRow;

    // Whether OnSerializing and OnSerialized run around each object, as they do when it is stored.
    private bool _runsCallbacks = true;

    private bool WritesRows => _awaitingRow is not null;

    private int Position => checked((int)(json.BytesCommitted + json.BytesPending));

    private static JsonWriterOptions Options => ImageWriter.Options with { MaxDepth = ImageWriter.MaxDepth };

    /// <summary>Returns a function that writes the digest on any thread; null if the value has none.</summary>
    public static Action<Stream>? TryCapture(ImageFormat format, object? value, long limit)
    {
        if (TryWrite(format, value, limit) is { } tree)
            return digest => JsonDigest.Write(tree.Span, digest);

        if (TryWriteRows(format, value, limit) is not { } rows)
            return null;

        return digest => JsonDigest.Write(SumOfDistinctHashes(rows), digest);
    }

    /// <summary>The row of one object, for which no callback runs; null if it cannot be written.</summary>
    public static ReadOnlyMemory<byte>? TryWriteRow(ShapeCatalog catalog, object value, ObjectShape shape) =>
        TryWriteJson(json => new DigestWriter(catalog, json, MaxRowBytes) { _awaitingRow = [], _runsCallbacks = false }
            .WriteComposite(value, shape));

    /// <summary>Writes a value as a tree. Null if it is too large or too deep, or if a converter fails.</summary>
    public static ReadOnlyMemory<byte>? TryWrite(ImageFormat format, object? value, long limit = long.MaxValue) =>
        TryWriteJson(json => new DigestWriter(format.Catalog, json, limit).Write(value, format.Root));

    // Equal rows count once, because healthy nodes may share equal objects differently.
    private static UInt128 SumOfDistinctHashes(ReadOnlyMemory<byte>[] rows) =>
        rows.Select(row => JsonDigest.Of(row.Span)).Distinct().Aggregate(static (sum, row) => sum + row);

    private static ReadOnlyMemory<byte>[]? TryWriteRows(ImageFormat format, object? value, long limit)
    {
        List<Range> rows = [];
        ReadOnlyMemory<byte>? written = TryWriteJson(json =>
        {
            HashSet<object> seen = new(ReferenceEqualityComparer.Instance);
            DigestWriter writer = new(format.Catalog, json, limit) { _awaitingRow = [] };
            json.WriteStartArray();
            writer.Write(value, format.Root);
            rows.Add(1..writer.Position); // after the opening bracket
            while (writer._awaitingRow.TryDequeue(out object? next))
            {
                if (!seen.Add(next))
                    continue;

                int start = writer.Position + 1; // after the comma
                writer.WriteComposite(next, format.Catalog.Of(next.GetType()));
                rows.Add(start..writer.Position);
            }

            json.WriteEndArray();
        });
        return written is { } bytes ? [.. rows.Select(row => bytes[row])] : null;
    }

    private static ReadOnlyMemory<byte>? TryWriteJson(Action<Utf8JsonWriter> write)
    {
        ArrayBufferWriter<byte> bytes = new();
        try
        {
            using (Utf8JsonWriter json = new(bytes, Options))
                write(json);

            return bytes.WrittenMemory;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null;
        }
    }

    private void Write(object? value, Place? place = null)
    {
        Shape? shape = value is null ? null : ShapeOf(value, place);

        // Lambdas and unstorable types count as null. So does every Lazy (IsCode), which may have run on some nodes.
        if (shape is null or CodeShape or RefusedShape or PartsShape { IsCode: not null })
            json.WriteNullValue();
        else if (shape is ScalarShape scalar)
            scalar.Write(json, value!);
        else if (shape is ConvertedShape converted)
            converted.Write(json, value!);
        else if (shape.Type == typeof(byte[]))
            json.WriteBase64StringValue((byte[])value!);
        else if (shape is PartsShape { Parts.Length: 1 } wrapper)
            Write(wrapper.Split(value!)[0]); // such as the array in an ImmutableArray
        else if (WritesRows && HasRow(value!, shape))
            WriteSummaryAndQueueRow(value!, (ObjectShape)shape);
        else
            WriteComposite(value!, shape);

        if (json.BytesCommitted + json.BytesPending > _limit)
            throw new SerializationException("The state is too large for a digest.");
    }

    // A member that is declared as a scalar, or has a converter, is written that way. Otherwise the runtime type
    // decides.
    private Shape ShapeOf(object value, Place? place) =>
        place?.Shape is ScalarShape or ConvertedShape ? place.Shape : catalog.Of(value.GetType());

    // Only the application's own mutable classes get a row. Those of third-party packages (IsForeign), of .NET and of
    // F#, and the compiler's collections, may be written by their content. They are part of their holder's row.
    private static bool HasRow(object value, Shape shape) =>
        shape is ObjectShape { Type.IsValueType: false, IsDeeplyImmutable: false, Package: not { IsForeign: true } }
        && !shape.Type.IsFramework() && !(shape.Type.IsGenerated() && value is IEnumerable)
        && shape.Type.Namespace != FSharpShape.Namespace;

    private void WriteSummaryAndQueueRow(object value, ObjectShape shape)
    {
        _awaitingRow!.Enqueue(value);
        Callbacks? callbacks = _runsCallbacks ? shape.Callbacks : null;
        callbacks?.OnSerializing?.Invoke(value);
        json.WriteStartObject();
        foreach (Slot slot in shape.Slots)
        {
            // A cached hash code differs between processes, so it counts as null.
            object? part = slot.Field == shape.StoredHashCode ? null : slot.Field.GetValue(value);
            if (IsImmutableMember(slot, part))
            {
                json.WritePropertyName(slot.JsonName);
                Write(part, slot);
            }
            else if (slot.Shape is MutableCollectionShape && slot.Type.IsClass && part is ICollection items)
            {
                json.WriteNumber(slot.JsonName, items.Count);
            }
        }

        json.WriteEndObject();
        callbacks?.OnSerialized?.Invoke(value);
    }

    private static bool IsImmutableMember(Slot slot, object? part) =>
        slot.Shape is ScalarShape || (part is not null && slot.Type.IsSealed && slot.Shape.IsDeeplyImmutable);

    // Writes an object or a collection in full, as a JSON array around its content.
    private void WriteComposite(object value, Shape shape)
    {
        json.WriteStartArray();
        if (_enclosing.Add(value))
        {
            WriteContent(value, shape);
            _enclosing.Remove(value);
        }
        else if (!WritesRows)
        {
            // A cycle is cut off here, as an empty array. If the tree then exceeds the lower limit, TryCapture falls
            // back to rows.
            _limit = Math.Min(_limit, MaxCyclicBytes);
        }

        json.WriteEndArray();
    }

    private void WriteContent(object value, Shape shape)
    {
        bool isFromPackage = shape is ObjectShape { Package.IsForeign: true };
        if (shape is CollectionShape { Value: not null } pairs && value is not IEnumerable)
        {
            // A priority queue has pairs, but is not enumerable.
            foreach ((object?, object?) entry in pairs.Entries(value))
                Write(entry);
        }
        else if (value is IEnumerable items
            && (shape is CollectionShape || value is Hashtable || isFromPackage || IsBuiltInGeneric(shape)))
        {
            foreach (object? item in items)
                Write(item);
        }
        else if (shape is PartsShape parts)
        {
            Array.ForEach(parts.Split(value), part => Write(part));
        }
        else if (isFromPackage && !shape.IsDeeplyImmutable)
        {
            // The class comes from a package. Its private fields may be caches that differ between nodes, and the
            // application cannot exclude them with an attribute. So its ordinary JSON is used.
            JsonSerializer.Serialize(json, value, catalog.Json.GetTypeInfo(shape.Type));
        }
        else
        {
            WriteFields(value, (ObjectShape)shape);
        }
    }

    // A generic type of the framework, of the compiler or of F#, such as a read-only wrapper of a list.
    private static bool IsBuiltInGeneric(Shape shape) => shape is ObjectShape && shape.Type.IsGenericType
        && (shape.Type.IsFramework() || shape.Type.IsGenerated() || shape.Type.Namespace == FSharpShape.Namespace);

    // A LinkedListNode counts by its value (the field "item"), without its list and its neighbors.
    private static bool IsLinkOfListNode(ObjectShape shape, Slot slot) =>
        shape.Type.Is(typeof(LinkedListNode<>)) && slot.Name != ".item";

    private void WriteFields(object value, ObjectShape shape)
    {
        Callbacks? callbacks = _runsCallbacks ? shape.Callbacks : null;
        callbacks?.OnSerializing?.Invoke(value);
        json.WriteStringValue(shape.Type.Name);
        json.WriteStartObject();
        foreach (Slot slot in shape.Slots)
        {
            if (slot.Field == shape.StoredHashCode || IsLinkOfListNode(shape, slot))
                continue;

            json.WritePropertyName(slot.JsonName);
            Write(slot.Field.GetValue(value), slot);
        }

        json.WriteEndObject();
        if (shape.Collection is { } collection)
            WriteContent(value, collection); // the class derives from a collection

        callbacks?.OnSerialized?.Invoke(value);
    }
}
