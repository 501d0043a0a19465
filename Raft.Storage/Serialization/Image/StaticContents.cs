using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Preserves the identity of constants such as Status.Open across serialization. An object from a static field is
/// stored as the field's name and the object's content, because another build may give that field other content. A
/// reader uses its own instance if the contents match, and otherwise a separate object. Thread-safe.
/// </summary>
internal sealed class StaticContents(ImageFormat format)
{
    // The JSON of immutable static instances, which never changes.
    private readonly ConcurrentDictionary<object, byte[]> _constants = new(ReferenceEqualityComparer.Instance);

    /// <summary>
    /// The JSON of an instance's content; null if it cannot be stored. The nesting is the number of static instances
    /// whose content encloses this one.
    /// </summary>
    public byte[]? TryDescribe(object instance, Shape shape, int nesting = 0)
    {
        bool isConstant = shape.IsDeeplyImmutable;
        if (isConstant && _constants.TryGetValue(instance, out byte[]? known))
            return known;

        try
        {
            // DescribedStatic makes the new writer serialize the instance's content instead of its field's name.
            byte[] content = ImageFormat.ToBytes(
                new(format) { DescribedStatic = instance, Nesting = nesting + 1 },
                instance, PlaceOf(shape));

            // A copy that is described only for a comparison has no name, and is not cached.
            bool isCached = isConstant && shape.Statics?.NameOf(instance) is not null;
            return isCached ? AddToCache(instance, content) : content;
        }
        catch (SerializationException)
        {
            return null;
        }
    }

    private byte[] AddToCache(object instance, byte[] content) => _constants[instance] = content;

    /// <summary>
    /// Returns this process's instance if it has the stored content, and otherwise a new object with that content. The
    /// instance is null if this build has no static field with the stored name.
    /// </summary>
    public object Reconcile(string name, object? instance, Shape shape, ReadOnlySpan<byte> stored)
    {
        if (instance is not null && TryDescribe(instance, shape) is { } own && MatchAndWarn(name, own, stored))
            return instance;

        // Another build may have written the same content as different JSON, so read it and compare it in this build's
        // form. If the field is missing, it may have been renamed, so try the type's other static instances.
        object copy = format.Read(stored, PlaceOf(shape))!;
        IEnumerable<object>? candidates = instance is not null ? [instance] : RenamingCandidates(shape);
        if (FindEqual(copy, shape, candidates) is { } equal)
            return equal;

        format.Warn(
            $"The static field {name} does not hold what was stored from it, so the stored value is used as a copy.");
        return copy;
    }

    // Only an immutable object with fields can be recognized by its content alone.
    private static IEnumerable<object>? RenamingCandidates(Shape shape) =>
        shape is ObjectShape { IsMutable: false, Slots.Length: > 0 } ? shape.Statics?.All : null;

    // Whether the JSON has "$type". That marks another class than the declared one, and is not an added field.
    private static bool NamesType(JsonElement value) => value.TryGetProperty(ImageFormat.Type.Value, out _);

    private static bool AddsOnlyZeros(JsonElement smaller, JsonElement larger) => StoredGraph.FieldsOf(larger).All(
        added => smaller.TryGetProperty(added.Name, out _)
            || ImageNotes.IsZero(JsonMarshal.GetRawUtf8Value(added.Value)));

    // Compares two JSON values, of which either may have added fields. Without mayAddData, those fields must be null, 0
    // or false.
    private static bool Agree(JsonElement one, JsonElement other, bool mayAddData) => one.ValueKind switch
    {
        _ when one.ValueKind != other.ValueKind => false,

        // Swap the two if necessary, so that the added fields are those of other.
        JsonValueKind.Object when one.GetPropertyCount() > other.GetPropertyCount() => Agree(other, one, mayAddData),
        JsonValueKind.Object => one.EnumerateObject().All(member =>
                other.TryGetProperty(member.Name, out JsonElement value) && Agree(member.Value, value, mayAddData))
            && NamesType(one) == NamesType(other)
            && (mayAddData || AddsOnlyZeros(one, other)),
        JsonValueKind.Array => one.GetArrayLength() == other.GetArrayLength()
            && one.EnumerateArray().Zip(other.EnumerateArray()).All(pair => Agree(pair.First, pair.Second, mayAddData)),
        _ => one.GetRawText() == other.GetRawText(),
    };

    /// <summary>
    /// Whether the contents match, apart from added members. A static instance that gains a member must keep its
    /// identity, because a replay compares other values with it. A row gains no member.
    /// </summary>
    private bool MatchAndWarn(string name, byte[] own, ReadOnlySpan<byte> stored)
    {
        if (stored.SequenceEqual(own))
            return true;

        // Release 0.15.0 wrote no notes after the content, so the closing bracket is not compared.
        if (format.Catalog.Purpose == ImagePurpose.Row)
            return own.StartsWith(stored[..^1]);

        JsonElement one = JsonElement.Parse(own, ImageFormat.AnyDepth);
        JsonElement other = JsonElement.Parse(stored, ImageFormat.AnyDepth);
        bool agrees = Agree(one, other, mayAddData: true);
        if (agrees && !Agree(one, other, mayAddData: false))
        {
            format.Warn($"The static field {name} has other members than when it was stored, and the stored values "
                + "now have those too. If they must not, give the new content a new field.");
        }

        return agrees;
    }

    // Returns the candidate that has the copy's content; null unless there is exactly one.
    private object? FindEqual(object copy, Shape shape, IEnumerable<object>? candidates) =>
        TryDescribe(copy, shape) is { } content && WithContent(candidates, content, shape) is [{ } only]
            ? only : null;

    private object[]? WithContent(IEnumerable<object>? candidates, byte[] content, Shape shape) =>
        candidates?.Where(one => content.AsSpan().SequenceEqual(TryDescribe(one, shape))).ToArray();

    private Place PlaceOf(Shape shape) => new(format.Catalog, shape.Type, "", shape);
}
