using System.Buffers;
using System.Collections;
using System.Runtime.Serialization;
using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>
/// Writes the values that an image stores, for a <see cref="JsonDigest"/>. It leaves out what may differ between
/// healthy nodes: sharing, the classes and layouts of collections, hash codes, and whether a Lazy has run.
/// </summary>
internal sealed class DigestWriter(ShapeCatalog catalog, Utf8JsonWriter json, long limit)
{
    // Shared objects are written once for each path to them, and cycles can make very many paths.
    private const int MaxCyclicBytes = 1024 * 1024;

    private readonly HashSet<object> _enclosing = new(ReferenceEqualityComparer.Instance);
    private long _limit = limit;

    /// <summary>Null if the value is too large or too deep, or if a converter fails.</summary>
    public static ReadOnlyMemory<byte>? TryWrite(ImageFormat format, object? value, long limit = long.MaxValue)
    {
        ArrayBufferWriter<byte> bytes = new();
        try
        {
            using (Utf8JsonWriter json = new(bytes, ImageWriter.Options with { MaxDepth = ImageWriter.MaxDepth }))
                new DigestWriter(format.Catalog, json, limit).Write(value, format.Root);

            return bytes.WrittenMemory;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null;
        }
    }

    private void Write(object? value, Place? place = null)
    {
        Shape? shape = value is null ? null
            : place?.Shape is ScalarShape or ConvertedShape ? place.Shape : catalog.Of(value.GetType());
        if (shape is null or CodeShape or RefusedShape or PartsShape { IsCode: not null })
            json.WriteNullValue();
        else if (shape is ScalarShape scalar)
            scalar.Write(json, value!);
        else if (shape is ConvertedShape converted)
            converted.Write(json, value!);
        else if (shape.Type == typeof(byte[]))
            json.WriteBase64StringValue((byte[])value!);
        else if (shape is PartsShape { Parts.Length: 1 } wrapper)
            Write(wrapper.Split(value!)[0]);
        else
            WriteComposite(value!, shape);

        if (json.BytesCommitted + json.BytesPending > _limit)
            throw new SerializationException("The state is too large for a digest.");
    }

    private void WriteComposite(object value, Shape shape)
    {
        json.WriteStartArray();
        if (_enclosing.Add(value))
        {
            WriteContent(value, shape);
            _enclosing.Remove(value);
        }
        else
        {
            _limit = Math.Min(_limit, MaxCyclicBytes);
        }

        json.WriteEndArray();
    }

    private void WriteContent(object value, Shape shape)
    {
        bool isForeign = shape is ObjectShape { Package.IsForeign: true };
        if (shape is CollectionShape { Value: not null } pairs && value is not IEnumerable)
        {
            foreach ((object?, object?) entry in pairs.Entries(value))
                Write(entry);
        }
        else if (value is IEnumerable items && (shape is CollectionShape || value is Hashtable || isForeign
            || (shape is ObjectShape && shape.Type.IsGenericType && (shape.Type.IsFramework()
                || shape.Type.Name[0] == '<' || shape.Type.Namespace == FSharpShape.Namespace))))
        {
            foreach (object? item in items)
                Write(item);
        }
        else if (shape is PartsShape parts)
        {
            Array.ForEach(parts.Split(value), part => Write(part));
        }
        else if (isForeign && !shape.IsDeeplyImmutable)
        {
            // Its private fields may be caches, which the program cannot mark.
            JsonSerializer.Serialize(json, value, catalog.Json.GetTypeInfo(shape.Type));
        }
        else
        {
            WriteFields(value, (ObjectShape)shape);
        }
    }

    private void WriteFields(object value, ObjectShape shape)
    {
        shape.Callbacks?.OnSerializing?.Invoke(value);
        json.WriteStringValue(shape.Type.Name);
        json.WriteStartObject();
        foreach (Slot slot in shape.Slots)
        {
            if (slot.Field == shape.VisibleHash || (shape.Type.Is(typeof(LinkedListNode<>)) && slot.Name != ".item"))
                continue;

            json.WritePropertyName(slot.JsonName);
            Write(slot.Field.GetValue(value), slot);
        }

        json.WriteEndObject();
        if (shape.Collection is { } collection)
            WriteContent(value, collection);

        shape.Callbacks?.OnSerialized?.Invoke(value);
    }
}
