using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;
using static Raft.Storage.Serialization.StoredGraph;

namespace Raft.Storage.Serialization;

/// <summary>
/// Rewrites an image that another build wrote, so that it fits this build's types. It runs after the
/// <see cref="ImageReader"/> has refused the image, and the reader then gets the new one. Values are kept. A
/// collection's class, comparer and layout (array bounds or free hash slots), and the sharing of objects, are dropped
/// where they no longer fit. What cannot be adapted is copied, so that the reader refuses it with the member's name.
/// </summary>
internal sealed class ImageAdapter(
    ShapeCatalog catalog, JsonElement image, Utf8JsonWriter json, Func<string, bool> warn)
{
    private const int JsonLevelsPerObject = 3; // at most: a wrapper, its array, and a pair

    private readonly StoredGraph _graph = new(image);

    // The hints about its own types that the writer has appended to the image, if any (see ImageNotes).
    private readonly JsonElement? _notes = Member(image[image.GetArrayLength() - 1], ImageFormat.Notes);

    // For each stored object id, the shapes in which the object has been written, with their new ids.
    private readonly Dictionary<int, List<(Shape Shape, int Id)>> _written = [];

    // Objects that are nested too deeply to be written in place. They follow the root.
    private readonly Queue<(JsonElement Value, ObjectShape Shape, int Id)> _deferred = new();
    private int _lastId;

    /// <summary>The shapes and converted values that the new image refers to by their position here.</summary>
    public List<object> Passed { get; } = [];

    /// <summary>Why the new image must not be read; null if it may.</summary>
    public string? Loss { get; private set; }

    public void WriteAll(Place root)
    {
        json.WriteStartArray();
        Write(image[0], root);
        while (_deferred.TryDequeue(out (JsonElement Value, ObjectShape Shape, int Id) next))
        {
            json.WriteStartObject();
            json.WriteNumber(ImageFormat.Id, next.Id);
            WriteFields(next.Value, next.Shape);
            json.WriteEndObject();
        }

        if (_notes is not null)
            Copy(image[image.GetArrayLength() - 1]);

        json.WriteEndArray();
        json.Flush();
    }

    // storedAs is the place that the writer saw, if that had a more derived type than this build declares.
    private void Write(JsonElement stored, Place place, Place? storedAs = null)
    {
        if (stored.ValueKind == JsonValueKind.Null && place.AllowsNull)
        {
            json.WriteNullValue();
            return;
        }

        if (TryWriteConverted(stored, place.Shape))
            return;

        // The stored class may have a converter although the declared type has none.
        Shape? shape = ShapeOfStored(stored, storedAs ?? place);
        if (shape != place.Shape && Member(stored, ImageFormat.Value) is { } inner && TryWriteConverted(inner, shape))
            return;

        shape = ShapeToWrite(shape, place);
        if (shape is null || RefersToCode(stored))
        {
            Copy(stored);
        }
        else if (shape is ScalarShape scalar && shape == place.Shape)
        {
            scalar.Adapt(Bare(_graph.Follow(stored)), json, _notes);
        }
        else
        {
            json.WriteStartObject();
            bool isReference = WriteHeader(_graph.Follow(stored), shape, place, out bool isShared);
            if (!isReference)
            {
                if (place is Slot && shape is CollectionShape items and not FrozenShape)
                    ReplaceLostComparer(_graph.Unwrap(stored), items, place);

                if (catalog.Purpose is ImagePurpose.State or ImagePurpose.Row)
                    Loss ??= DescribeLostComparer(_graph.Unwrap(stored), shape, place);

                WriteContent(_graph.Follow(stored), shape, Member(stored, ImageFormat.Type)?.GetString(), isShared);
            }

            json.WriteEndObject();
        }

        if (json.BytesPending > ImageWriter.FlushBytes)
            json.Flush();
    }

    // Code, such as a comparer made from a lambda, is not stored as data, so there is nothing to adapt.
    private static bool RefersToCode(JsonElement stored) => Member(stored, ImageFormat.Code) is not null;

    private Shape? ShapeToWrite(Shape? shape, Place place) =>
        shape is ConvertedShape ? catalog.WithoutConverter(shape.Type) // the converter could not read the value
        : MustBecomeGrowable(shape, place) ? place.Shape
        : shape;

    // Whether a stored collection of a fixed size must be rebuilt, as when the initializer of an IList member was an
    // array and is now a List. A collection that takes a comparer is left to ReplaceLostComparer instead.
    private bool MustBecomeGrowable(Shape? shape, Place place) =>
        shape is not (null or CollectionShape { Comparer: not null }) && HasInitializerChanged(place, shape);

    /// <summary>
    /// Reads a value with its JsonConverter, and passes the result to the reader. False if there is no converter, or if
    /// it was added after the value was stored.
    /// </summary>
    private bool TryWriteConverted(JsonElement stored, Shape? shape)
    {
        if (shape is not ConvertedShape converted)
            return false;

        object? value;
        try
        {
            value = converted.Read(JsonMarshal.GetRawUtf8Value(stored));
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return false;
        }

        json.WriteStartObject();
        Pass(ImageFormat.Passed, value!);
        json.WriteEndObject();
        return true;
    }

    /// <summary>
    /// Chooses this build's shape for a stored value. Null if the stored type matters, and this build has none that
    /// fits.
    /// </summary>
    private Shape? ShapeOfStored(JsonElement stored, Place place)
    {
        Shape declared = Sequences.ClassFor(place, catalog);
        if (Member(stored, ImageFormat.Type)?.GetString() is not { } name)
            return FindOnlyClass(stored, declared) ?? declared;

        // The writer notes a class if another one has the same name. That other one must not be taken for it.
        bool hasNamesake = _notes?.TryGetProperty(name, out _) == true;
        return catalog.Names.FindChanged(name, place.Type, mayHaveMoved: !hasNamesake) is { } type
            ? catalog.Of(type)
            : FallbackForLostType(declared);
    }

    // If the named type is gone, a scalar or a sequence can still be read as the declared type.
    private Shape? FallbackForLostType(Shape declared) =>
        declared is ScalarShape || Sequences.ContentOf(declared, catalog) is not null ? declared : null;

    /// <summary>
    /// A stored value names no class if its class was the declared type. If the declared type is now abstract, returns
    /// the only derived class that has all the stored fields; otherwise null.
    /// </summary>
    private ObjectShape? FindOnlyClass(JsonElement stored, Shape declared)
    {
        if (declared is not RefusedShape { Type.IsAbstract: true } || declared.Type.IsFramework()
            || FieldsOf(_graph.Follow(stored)) is not [_, ..] fields
            || ClassesWithFields(declared, fields) is not [{ } only])
        {
            return null;
        }

        warn($"A stored {declared.Type.DisplayName()} names no class. It is read as {only.Type.DisplayName()}, which "
            + "alone has its members.");
        return only;
    }

    // A derived class that is not stored by fields cannot be ruled out. It is listed as null, and so prevents a match.
    private ObjectShape?[] ClassesWithFields(Shape declared, JsonProperty[] fields) =>
        catalog.Names.ClassesOf(declared.Type).Select(type => catalog.WithoutConverter(type) as ObjectShape)
            .Where(shape => shape is null || Array.TrueForAll(fields, field => shape.TryFind(field.Name, out _)))
            .ToArray();

    /// <summary>Whether the member's initializer has since gained a comparer, or become a list that can grow.</summary>
    private bool HasInitializerChanged(Place place, Shape shape) =>
        place is Slot slot && slot.DiffersFromInitializer(shape) && IsKindOfFormerInitializer(slot, shape);

    // Whether the stored kind of collection came from the old build's initializer. IsOwnKind is true if the program
    // assigned that kind on purpose, and null if the image does not say; in both cases, the kind is kept. Keys that
    // cannot be sorted without a comparer give false instead of null.
    private bool IsKindOfFormerInitializer(Slot slot, Shape shape) =>
        ImageNotes.IsOwnKind(_notes, slot, shape) == false;

    /// <summary>
    /// Writes the type, and for a shared object its id or a reference. Returns true for a reference; otherwise the
    /// caller must write the content. An object is written again if no earlier copy fits the member's type.
    /// </summary>
    private bool WriteHeader(JsonElement value, Shape shape, Place place, out bool isShared)
    {
        // forms lists the copies written so far, and is null for an unshared value. known is the shape of a copy that
        // this place can refer to, if there is one.
        List<(Shape Shape, int Id)>? forms = place.IsReference && Member(value, ImageFormat.Id) is { } stored
            ? WrittenFormsOf(stored) : null;
        (Shape? known, int id) = forms?.Find(form => form.Shape.Type.IsAssignableTo(place.Type)) ?? default;
        if ((known ?? shape) != place.Shape)
            Pass(ImageFormat.Type, known ?? shape);

        isShared = forms is not null;
        if (forms is null)
            return false;

        if (known is null)
        {
            forms.Add((shape, id = ++_lastId));

            // Write the object here, unless it is too deep and the reader can fill in its fields later.
            if (json.CurrentDepth < JsonLevelsPerObject * ImageWriter.InlineDepth
                || shape is not ObjectShape { IsDeeplyImmutable: false } fields || !HasFieldsOf(value, fields))
            {
                json.WriteNumber(ImageFormat.Id, id);
                return false;
            }

            _deferred.Enqueue((value, fields, id));
        }

        json.WriteNumber(ImageFormat.Reference, id);
        return true;
    }

    private List<(Shape Shape, int Id)> WrittenFormsOf(JsonElement stored) =>
        CollectionsMarshal.GetValueRefOrAddDefault(_written, stored.GetInt32(), out _) ??= [];

    /// <summary>
    /// Makes the reader use the initializer's comparer, if the member has gained one or the stored comparer's class is
    /// gone. The default comparer would not find the same keys.
    /// </summary>
    private void ReplaceLostComparer(JsonElement value, CollectionShape shape, Place place)
    {
        if (shape.Comparer is not null && IsComparerLost(value, shape, shape.Comparer, place))
        {
            json.WriteStartObject(ImageFormat.Comparer);
            json.WriteString(ImageFormat.Code, CodeValues.FromConstructor);
            json.WriteEndObject();
        }
    }

    /// <summary>
    /// Null unless the class of a stored comparer is gone, and no initializer has another. Commands and dictionary
    /// values are not checked, because no snapshot with the earlier build could replace their stored form.
    /// </summary>
    private string? DescribeLostComparer(JsonElement value, Shape shape, Place place)
    {
        CollectionShape? items = (shape as ObjectShape)?.Collection ?? shape as CollectionShape;
        if (items?.Comparer is not { } comparerPlace || Member(value, ImageFormat.Comparer) is not { } comparer)
            return null;

        // A comparer that exists but does not fit belongs to another kind of collection, which the program has left.
        string? name = Member(comparer, ImageFormat.Type)?.GetString();
        bool isGone = name is not null && ShapeOfStored(comparer, comparerPlace) is null
            && catalog.Names.FindChanged(name, typeof(object), mayHaveMoved: false) is null;
        bool isReplaced = shape is CollectionShape and not FrozenShape && place is Slot { HasInitialComparer: true };
        return isGone && !isReplaced
            ? $"A {shape.Type.DisplayName()} was stored with the comparer {name}, which this build lacks. The default "
                + "one would not find the same keys, so keep a class with that name."
            : null;
    }

    // A stored comparer is lost if this build has no fitting class. If none was stored, the default one was in use,
    // which is outdated once the initializer names another. A static instance is exempt from that.
    private bool IsComparerLost(JsonElement value, CollectionShape shape, Place comparerPlace, Place place) =>
        Member(value, ImageFormat.Comparer) is { } comparer
            ? ShapeOfStored(comparer, comparerPlace) is null
            : Member(value, ImageFormat.Static) is null && HasInitializerChanged(place, shape);

    /// <summary>Whether a value was stored field by field, in a form that this shape can read.</summary>
    private bool HasFieldsOf(JsonElement value, ObjectShape shape)
    {
        if (value.ValueKind != JsonValueKind.Object
            || (Member(value, ImageFormat.Static) ?? Member(value, ImageFormat.Json)) is not null)
        {
            return false;
        }

        // "$value" holds any content other than fields, such as a collection's items.
        if (Sequences.ContentOf(shape, catalog) is null)
            return Member(value, ImageFormat.Value) is null;

        // A subclass of a collection needs both fields and items.
        JsonProperty[] fields = FieldsOf(value);
        return shape.Collection is not null ? fields.Length > 0 && Member(value, ImageFormat.Value) is not null
            : FitsOtherSequence(value, shape, fields);
    }

    // A framework type or an F# list needs exactly its own fields. Any other class must have been stored without items.
    private static bool FitsOtherSequence(JsonElement value, ObjectShape shape, JsonProperty[] fields) =>
        shape.Type.IsFramework() || Sequences.IsFSharpList(shape.Type)
            ? fields.Select(field => field.Name).SequenceEqual(shape.Slots.Select(slot => slot.StoredName))
            : Member(value, ImageFormat.Value) is null;

    private void WriteContent(JsonElement value, Shape shape, string? storedType, bool isShared)
    {
        if (shape is ObjectShape fields && HasFieldsOf(value, fields))
        {
            WriteFields(value, fields);
        }
        else if (shape is FSharpShape && FieldsOf(value) is [{ Name: FSharpShape.EarlierField }])
        {
            json.WriteNull(FSharpShape.EarlierField); // the form of release 0.5.0, which the reader handles
        }
        else if (Member(value, ImageFormat.Json) is { } packageJson)
        {
            json.WritePropertyName(ImageFormat.Json);
            Copy(packageJson);
        }
        else if (Member(value, ImageFormat.Static) is null && Sequences.ContentOf(shape, catalog) is { } content)
        {
            WriteSequence(value, shape, content, storedType, isShared);
        }
        else if (!TryWriteStatic(value))
        {
            json.WritePropertyName(ImageFormat.Value);
            if (shape.Type == typeof(Uri) && value.ValueKind == JsonValueKind.String)
                WriteAsUriParts(new Uri(value.GetString()!, UriKind.RelativeOrAbsolute));
            else if (shape is PartsShape { IsText: false } parts)
                WriteParts(Bare(value), parts.Parts);
            else
                Copy(Bare(value));
        }
    }

    private void WriteAsUriParts(Uri uri)
    {
        json.WriteStartArray();
        json.WriteStringValue(uri.OriginalString);
        json.WriteBooleanValue(uri.IsAbsoluteUri);
        json.WriteEndArray();
    }

    // Copies a reference to a static instance. Its content is an image of its own, which is adapted when it is read.
    private bool TryWriteStatic(JsonElement value)
    {
        if (Member(value, ImageFormat.Static) is not { } name)
            return false;

        json.WriteString(ImageFormat.Static, name.GetString());
        if (Member(value, ImageFormat.Value) is { } content)
        {
            json.WritePropertyName(ImageFormat.Value);
            Copy(content);
        }

        return true;
    }

    private void WriteFields(JsonElement value, ObjectShape shape)
    {
        foreach (JsonProperty field in FieldsOf(value))
        {
            // TryFind gives the index -1, and so no slot, for a field that this build ignores or takes for a hash
            // cache.
            Slot? slot = shape.TryFind(field.Name, out int index) ? shape.Slots.ElementAtOrDefault(index)
                : FindRespelledSlot(value, shape, field.Name);

            json.WritePropertyName(slot?.StoredName ?? field.Name);
            if (slot is null)
                WriteUnknown(field.Value);
            else if (!TryWriteConverted(field.Value, shape.FindFormerConverter(slot, field.Name)))
                Write(field.Value, slot);
        }

        if (shape.Collection is { } collection)
            WriteItems(value, _graph.ItemsOf(Bare(value)), collection, collection.Key, isShared: false);
    }

    // Writes the value of a field that this build lacks. Its ids must not be taken for those of the new image.
    private void WriteUnknown(JsonElement value)
    {
        if (JsonMarshal.GetRawUtf8Value(value).IndexOf("\"$id\""u8) < 0)
            Copy(value);
        else
            json.WriteRawValue("{}"u8);
    }

    // The slot whose name is another spelling of a stored name, unless the value has data for that slot too.
    private static Slot? FindRespelledSlot(JsonElement value, ObjectShape shape, string name) =>
        shape.FindRespelled(name) is { } similar && !value.TryGetProperty(similar.StoredName, out _) ? similar : null;

    private void WriteSequence(
        JsonElement value, Shape shape, CollectionShape content, string? storedType, bool isShared)
    {
        if (content.Value is null && WasArrayInStruct(value, shape, content, storedType))
            value = Bare(value)[0];

        // This build declares an ImmutableArray or a Memory, whose single part is the array.
        if (shape is PartsShape parts)
        {
            json.WriteStartArray(ImageFormat.Value);
            Write(value, parts.Parts[0]);
            json.WriteEndArray();
            return;
        }

        value = _graph.Unwrap(value);
        if (TryWriteStatic(value))
            return;

        // The elements of a Dog[] in an IReadOnlyList<Animal> do not name their class.
        Place element = content.Value is null && catalog.Names.FindElement(storedType, content.Key.Type) is { } derived
            ? new Place(catalog, derived, "") : content.Key;
        List<JsonElement>? items = value.ValueKind == JsonValueKind.Null ? [] : _graph.ItemsOf(value);
        WriteItems(value, items, content, element, isShared);
    }

    /// <summary>
    /// Whether a value was stored as an ImmutableArray or a Memory. Those are written as [array], which looks like a
    /// list with one element: [[1, 2]] is either an ImmutableArray of two numbers, or a list that holds one array.
    /// The stored type name decides, or else the form of that element. The shape is a PartsShape if this build declares
    /// such a struct.
    /// </summary>
    private bool WasArrayInStruct(JsonElement value, Shape shape, CollectionShape content, string? storedType)
    {
        if (storedType is not null || !IsArrayOf(value, 1))
            return IsArrayOf(Bare(value), 1) && Sequences.IsArrayInStruct(storedType);

        JsonElement only = _graph.Follow(value[0]);

        // A static instance is taken for the struct's array if this build has such an array under that name.
        if (Member(only, ImageFormat.Static) is { } name)
            return shape is PartsShape && content.Statics?.InstanceOf(name.GetString()!) is not null;

        if (Bare(only).ValueKind == JsonValueKind.String)
            return content.Key.Type == typeof(byte); // a byte array is a Base64 string

        // If both readings fit, or neither, the type is taken to be unchanged.
        bool fitsAsList = _graph.HasFormOf(value, content), fitsAsStruct = _graph.HasFormOf(Bare(only), content);
        return Bare(only).ValueKind is JsonValueKind.Array or JsonValueKind.Null
            && (fitsAsList == fitsAsStruct ? shape is PartsShape : fitsAsStruct);
    }

    private void WriteItems(
        JsonElement value, List<JsonElement>? items, CollectionShape shape, Place element, bool isShared)
    {
        if (shape.Comparer is not null && Member(value, ImageFormat.Comparer) is { } comparer)
        {
            if (ShapeOfStored(comparer, shape.Comparer) is null)
            {
                warn($"A {shape.Type.DisplayName()} was stored with the comparer {Member(comparer, ImageFormat.Type)}, "
                    + "which is gone or does not fit. It gets that of its member's initializer, or else the default.");
            }
            else
            {
                json.WritePropertyName(ImageFormat.Comparer);
                Write(comparer, shape.Comparer);
            }
        }

        int[]? layout = Member(value, ImageFormat.Layout)?.EnumerateArray().Select(one => one.GetInt32()).ToArray();

        // The reader creates a shared array before its elements, and so needs its length and lower bound.
        layout = isShared && shape.Type.IsSZArray ? [items?.Count ?? 0, 0] : layout;
        if (layout is not null && shape.Accepts(layout, items?.Count ?? 0))
            ImageWriter.WriteLayout(json, layout);

        json.WritePropertyName(ImageFormat.Value);
        if (items is null)
        {
            Copy(FieldsOf(value).Length > 0 ? value : Bare(value)); // Base64 bytes, or what the reader will refuse
            return;
        }

        json.WriteStartArray();
        foreach (JsonElement item in items)
        {
            if (shape.Value is null)
                Write(item, shape.Key, element);
            else
                WriteParts(item, [shape.Key, shape.Value], hasKey: true);
        }

        json.WriteEndArray();
    }

    private void WriteParts(JsonElement array, Place[] places, bool hasKey = false)
    {
        if (!IsArrayOf(array, places.Length))
        {
            Copy(array);
            return;
        }

        json.WriteStartArray();
        foreach ((JsonElement part, Place place) in array.EnumerateArray().Zip(places))
            Write(hasKey && place == places[0] ? RespellKey(part, place) : part, place);

        json.WriteEndArray();
    }

    /// <summary>As in System.Text.Json, a dictionary's keys may change between integers and strings.</summary>
    private static JsonElement RespellKey(JsonElement key, Place place) =>
        place.Shape is ScalarShape && place.Type != typeof(char) && key.ToString() is var text
        && IsCanonicalInteger(text)
            ? JsonElement.Parse(place.Type == typeof(string) ? $"\"{text}\"" : text) : key;

    private static bool IsCanonicalInteger(string text) =>
        long.TryParse(text, CultureInfo.InvariantCulture, out long number)
        && number.ToString(CultureInfo.InvariantCulture) == text;

    // Hands an object to the reader in memory. The new image holds only its index in Passed.
    private void Pass(JsonEncodedText name, object value)
    {
        json.WriteNumber(name, Passed.Count);
        Passed.Add(value);
    }

    private void Copy(JsonElement value) =>
        json.WriteRawValue(JsonMarshal.GetRawUtf8Value(value), skipInputValidation: true);
}
