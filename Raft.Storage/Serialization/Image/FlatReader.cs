using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;

namespace Raft.Storage.Serialization;

/// <summary>
/// A fast path for reading commands, which every node does for every entry. It handles scalars, byte arrays, and
/// flat objects, whose fields are all of those kinds. The image is compared with the text that this build would write
/// around the values. The fast path never refuses an image: on any difference it leaves the image to the
/// <see cref="ImageReader"/>. Thread-safe.
/// </summary>
/// <remarks>
/// That text is a template, which Learn creates for each type. For <c>[{"$type":"Add","Key":"a","By":2}]</c>, it has
/// the head <c>[{"$type":"Add",</c> and the labels <c>"Key":</c> and <c>,"By":</c>.
/// </remarks>
internal sealed class FlatReader(ShapeCatalog catalog, Place root)
{
    private const int MaxTypes = 64;

    // A string needs no unescaping if the first of these bytes in it is its closing quote.
    private static readonly SearchValues<byte> QuoteOrEscape =
        SearchValues.Create([(byte)'"', (byte)'\\', .. Enumerable.Range(0, ' ').Select(control => (byte)control)]);

    // A race may lose a template, which is then learned again.
    private volatile Template[] _templates = [];

    private static ReadOnlySpan<byte> Start => "[{"u8;

    private static ReadOnlySpan<byte> TypedStart => "[{\"$type\":\""u8;

    /// <summary>Null unless the image is one value, or is flat and Learn has seen an image of the same type.</summary>
    public object? TryRead(ReadOnlySpan<byte> image)
    {
        try
        {
            if (IsOneToken(root) && image is [(byte)'[', not (byte)'{', .., (byte)']'])
                return TokenLength(image[1..], ",]"u8) == image.Length - 2 ? TryReadToken(root, image[1..^1]) : null;

            return Find(HeadOf(image)) is { Shape: { } shape } template
                ? TryRead(image[template.Head.Length..], shape, template.Labels) : null;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null; // the image reader reports it with the member's name
        }
    }

    /// <summary>Notes the type of an image that the <see cref="ImageReader"/> has accepted.</summary>
    public void Learn(ReadOnlySpan<byte> image)
    {
        ReadOnlySpan<byte> head = HeadOf(image);
        if (head.IsEmpty || root.Shape is ConvertedShape || _templates.Length >= MaxTypes || Find(head) is not null)
            return;

        // A head is either Start alone, or TypedStart with a type's name, a closing quote and a comma.
        Shape shape = head.Length == Start.Length ? root.Shape
            : catalog.Of(catalog.Names.Resolve(Encoding.UTF8.GetString(head[TypedStart.Length..^2]), root.Type));
        ObjectShape? flat = shape is ObjectShape candidate && IsFlat(candidate) ? candidate : null;
        byte[][] labels = [.. (flat?.Slots ?? []).Select(
            (slot, index) => Encoding.UTF8.GetBytes($"{(index == 0 ? "" : ",")}\"{slot.JsonName}\":"))];
        _templates = [.. _templates, new Template(head.ToArray(), flat, labels)];
    }

    // A flat object is complete once its fields are set. An enum with aliases (several names for one value) is left to
    // the image reader, which checks that they have kept their values.
    private static bool IsFlat(ObjectShape shape) =>
        shape is { Collection: null, NeedsConstructor: false, Callbacks: null }
        && Array.TrueForAll(shape.Slots, IsOneToken);

    private static bool IsOneToken(Place place) =>
        place.Shape is ScalarShape { Aliases: [] } || (place.Shape is ArrayShape && place.Type == typeof(byte[]));

    // A string's length includes its two quotes. One with an escape is cut short, and is then rejected.
    private static int TokenLength(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> ends) =>
        rest is [(byte)'"', ..] ? rest[1..].IndexOfAny(QuoteOrEscape) + 2 : rest.IndexOfAny(ends);

    /// <summary>What precedes the first field; empty if the image is no object.</summary>
    private static ReadOnlySpan<byte> HeadOf(ReadOnlySpan<byte> image) =>
        image.StartsWith(TypedStart) ? TypedHeadOf(image) : UntypedHeadOf(image);

    private static ReadOnlySpan<byte> UntypedHeadOf(ReadOnlySpan<byte> image) => image.StartsWith(Start) ? Start : [];

    // The head ends with the type's name, its closing quote and a comma. It is empty if the name has an escape, or if
    // no comma follows.
    private static ReadOnlySpan<byte> TypedHeadOf(ReadOnlySpan<byte> image) =>
        image[TypedStart.Length..].IndexOfAny(QuoteOrEscape) is >= 0 and int nameLength
        && image[(TypedStart.Length + nameLength)..].StartsWith("\","u8)
            ? image[..(TypedStart.Length + nameLength + 2)] : [];

    private static object? TryRead(ReadOnlySpan<byte> rest, ObjectShape shape, byte[][] labels)
    {
        object target = shape.CreateUninitialized();
        for (int i = 0; i < labels.Length; i++)
        {
            if (!rest.StartsWith(labels[i]))
                return null;

            rest = rest[labels[i].Length..];
            int length = TokenLength(rest, ",}"u8);
            if (length <= 0 || !TrySet(target, shape.Slots[i], rest[..length]))
                return null;

            rest = rest[length..];
        }

        return rest.SequenceEqual("}]"u8) || IsOnlyNotes(rest) ? target : null;
    }

    // The writer's notes (ImageNotes) matter only to a build whose class has other members, so they are skipped.
    private static bool IsOnlyNotes(ReadOnlySpan<byte> rest)
    {
        ReadOnlySpan<byte> label = "},{\"$notes\":"u8;
        if (!rest.StartsWith(label))
            return false;

        Utf8JsonReader json = new(rest[label.Length..]);
        return json.Read() && json.TrySkip() && rest[(label.Length + (int)json.BytesConsumed)..].SequenceEqual("}]"u8);
    }

    private static bool TrySet(object target, Slot slot, ReadOnlySpan<byte> token)
    {
        object? value = TryReadToken(slot, token);
        if (value is not null)
            slot.Field.SetValue(target, value);

        return value is not null || (slot.AllowsNull && token.SequenceEqual("null"u8));
    }

    // Null stands for the literal null, a string with escapes, or any other token that is not read here.
    private static object? TryReadToken(Place place, ReadOnlySpan<byte> token) => token switch
    {
        [(byte)'"', .. var text, (byte)'"'] when place.Type == typeof(string) =>
            Utf8.IsValid(text) ? Encoding.UTF8.GetString(text) : null,
        [(byte)'"', .. var text, (byte)'"'] when place.Type == typeof(byte[]) => TryDecode(text),
        [(byte)'"', .., not (byte)'"'] or [(byte)'n', ..] => null, // a string that was cut short, or null
        _ => TryReadScalar(token, place.Shape as ScalarShape),
    };

    // Decodes Base64. An empty array is left to the image reader, because it may stand for Array.Empty.
    private static byte[]? TryDecode(ReadOnlySpan<byte> text)
    {
        if (text.Length < 4)
            return null;

        int padding = text[^1] != '=' ? 0 : text[^2] != '=' ? 1 : 2;
        byte[] bytes = new byte[(text.Length / 4 * 3) - padding];
        return Base64.DecodeFromUtf8(text, bytes, out _, out int count) == OperationStatus.Done && count == bytes.Length
            ? bytes : null;
    }

    private static object? TryReadScalar(ReadOnlySpan<byte> token, ScalarShape? shape)
    {
        JsonCursor json = new(token);
        json.Next();
        return json.Reader.BytesConsumed == token.Length ? shape?.Read(ref json) : null;
    }

    private Template? Find(ReadOnlySpan<byte> head)
    {
        foreach (Template template in _templates)
        {
            if (head.SequenceEqual(template.Head))
                return template;
        }

        return null;
    }

    /// <param name="Head">What precedes the first field, and so identifies the type.</param>
    /// <param name="Shape">Null if the type is not flat.</param>
    /// <param name="Labels">What precedes the value of each field.</param>
    private sealed record Template(byte[] Head, ObjectShape? Shape, byte[][] Labels);
}
