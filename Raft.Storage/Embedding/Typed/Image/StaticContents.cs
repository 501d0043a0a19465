using System.Collections.Concurrent;
using System.Runtime.Serialization;
using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>Decides by its content whether a stored static instance is one of this process. Thread-safe.</summary>
internal sealed class StaticContents(ImageFormat format)
{
    private readonly ConcurrentDictionary<object, byte[]> _constants = new(ReferenceEqualityComparer.Instance);

    /// <summary>The image of a static instance's content; null if it cannot be stored.</summary>
    public byte[]? TryDescribe(object instance, Shape shape, bool hasOlderReaders = false, int nesting = 0)
    {
        bool isConstant = shape.IsDeeplyImmutable && !hasOlderReaders;
        if (isConstant && _constants.TryGetValue(instance, out byte[]? known))
            return known;

        try
        {
            byte[] content = ImageFormat.ToBytes(
                new(format) { Described = instance, Nesting = nesting + 1, HasOlderReaders = hasOlderReaders },
                instance, PlaceOf(shape));
            return isConstant && shape.Statics?.NameOf(instance) is not null ? _constants[instance] = content : content;
        }
        catch (SerializationException)
        {
            return null;
        }
    }

    /// <summary>Returns this process's instance if it has the stored content, and otherwise that content.</summary>
    public object Reconcile(string name, object? instance, Shape shape, ReadOnlySpan<byte> stored)
    {
        if (instance is not null && Agree(TryDescribe(instance, shape), stored))
            return instance;

        // The same content may have had another form, or its field another name.
        object copy = format.Read(stored, PlaceOf(shape))!;
        if (FindEqual(copy, shape, instance is not null ? [instance]
            : shape is ObjectShape { IsMutable: false, Slots.Length: > 0 } ? shape.Statics?.All : null) is { } equal)
        {
            return equal;
        }

        format.Warn(
            $"The static field {name} does not hold what was stored from it, so the stored value is used as a copy.");
        return copy;
    }

    private static bool Agree(byte[]? own, ReadOnlySpan<byte> stored) => own is not null && (stored.SequenceEqual(own)
        || Agree(JsonElement.Parse(own, ImageFormat.AnyDepth), JsonElement.Parse(stored, ImageFormat.AnyDepth)));

    private static bool Agree(JsonElement one, JsonElement other) => one.ValueKind switch
    {
        _ when one.ValueKind != other.ValueKind => false,

        // Either build may have added fields.
        JsonValueKind.Object when one.GetPropertyCount() > other.GetPropertyCount() => Agree(other, one),
        JsonValueKind.Object => one.EnumerateObject().All(
                member => other.TryGetProperty(member.Name, out JsonElement value) && Agree(member.Value, value))
            && one.TryGetProperty(ImageFormat.Type.Value, out _) == other.TryGetProperty(ImageFormat.Type.Value, out _),
        JsonValueKind.Array => one.GetArrayLength() == other.GetArrayLength()
            && one.EnumerateArray().Zip(other.EnumerateArray(), Agree).All(agrees => agrees),
        _ => one.GetRawText() == other.GetRawText(),
    };

    private object? FindEqual(object copy, Shape shape, IEnumerable<object>? candidates) =>
        TryDescribe(copy, shape) is { } content
        && candidates?.Where(one => content.AsSpan().SequenceEqual(TryDescribe(one, shape))).ToArray() is [{ } only]
            ? only : null;

    private Place PlaceOf(Shape shape) => new(format.Catalog, shape.Type, "", shape);
}
