using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>Navigates an image without the types that wrote it.</summary>
/// <remarks>
/// Names that begin with '$' are metadata. The others are fields, including the private ones of .NET's classes.
/// </remarks>
internal sealed class StoredGraph
{
    // The framework's and the compiler's wrappers are stored as fields. One of these holds the wrapped collection.
    private static readonly string[] WrappedFields = ["items", "list", "m_dictionary", "_set", "_items"];

    // A wrapper may also have these fields, which hold no elements of their own.
    private static readonly string[] HelperFields = ["_monitor", "_blockReentrancyCount", "_keys", "_values"];

    private readonly Dictionary<int, JsonElement> _objects = [];

    public StoredGraph(JsonElement image) => Index(image);

    public IReadOnlyDictionary<int, JsonElement> Objects => _objects;

    /// <summary>A property of a JSON object; null if it is absent, or the value is no object.</summary>
    public static JsonElement? Member(JsonElement value, JsonEncodedText name) =>
        value.ValueKind == JsonValueKind.Object && value.TryGetProperty(name.EncodedUtf8Bytes, out JsonElement member)
            ? member : null;

    public static JsonProperty[] FieldsOf(JsonElement value) => value.ValueKind != JsonValueKind.Object ? []
        : [.. value.EnumerateObject().Where(member => !member.Name.StartsWith('$'))];

    /// <summary>The value without the enclosing object that holds its metadata, if it has one.</summary>
    public static JsonElement Bare(JsonElement value) => Member(value, ImageFormat.Value) ?? value;

    public JsonElement Follow(JsonElement value) =>
        Member(value, ImageFormat.Reference) is { } id ? _objects[id.GetInt32()] : value;

    /// <summary>The collection inside any wrappers, or else the value itself.</summary>
    public JsonElement Unwrap(JsonElement value)
    {
        value = Follow(value);

        // Step into one wrapper at a time. A wrapper has exactly one field besides its helpers, and that field has a
        // known name. The depth limit ends a cycle of references.
        for (int depth = 0; depth < JsonCursor.MaxDepth
            && FieldsExceptHelpers(value) is [var only]
            && WrappedFields.Contains(only.Name); depth++)
        {
            value = Follow(only.Value);
        }

        // These are the fields of a Memory or of an ArraySegment.
        return FieldsOf(value)
            is [{ Name: "_object" or "_array" } array, { Name: "_index" or "_offset" } start, var length]
            ? Slice(Bare(Follow(array.Value)), start.Value.GetInt32(), length.Value.GetInt32()) : value;
    }

    private static JsonProperty[] FieldsExceptHelpers(JsonElement value) =>
        Array.FindAll(FieldsOf(value), field => !HelperFields.Contains(field.Name));

    /// <summary>The elements or pairs of an unwrapped collection; null for any other value.</summary>
    public List<JsonElement>? ItemsOf(JsonElement value)
    {
        List<JsonElement> items = [];
        switch (FieldsOf(value))
        {
            // An ordinary collection has no fields, and is stored as a JSON array.
            case [] when Bare(value) is { ValueKind: JsonValueKind.Array } array && !IsText(array)
                && Member(value, ImageFormat.Static) is null:
                return [.. array.EnumerateArray()];
            case [{ Name: "_item" } single]: // the compiler's class for a collection expression with one element
                return [single.Value];
            case [{ Name: "head" } head, { Name: "count" } count]: // a LinkedList
                for (value = head.Value; items.Count < count.Value.GetInt32(); value = Field(value, "next"))
                    items.Add(Field(value, "item"));

                return items;
            case [{ Name: "head" }, { Name: "tail" }]: // an F# list, whose end is a static instance
                for (; Follow(value).TryGetProperty("tail", out JsonElement tail)
                    && tail.ValueKind != JsonValueKind.Null; value = tail)
                {
                    items.Add(Field(value, "head"));
                }

                return items;
            default:
                return null;
        }
    }

    /// <summary>Whether a stored value has the JSON structure that this build writes for a type.</summary>
    public bool HasFormOf(JsonElement value, Shape shape)
    {
        // The shape does not determine the form of null, a converter's JSON, or a value that names its type or a static
        // instance, so these pass.
        if (value.ValueKind == JsonValueKind.Null || shape is ConvertedShape
            || (Member(value, ImageFormat.Type) ?? Member(Follow(value), ImageFormat.Static)) is not null)
        {
            return true;
        }

        value = Bare(Follow(value));
        bool isArray = value.ValueKind == JsonValueKind.Array && !IsText(value);
        return shape switch
        {
            CollectionShape when !isArray => shape.Type == typeof(byte[]) && value.ValueKind == JsonValueKind.String,
            // Key describes the elements. If there is a Value too, as in a dictionary, each is a pair [key, value].
            CollectionShape items => value.EnumerateArray().All(item => items.Value is null
                ? HasFormOf(item, items.Key.Shape) : HasParts(item, [items.Key, items.Value])),
            PartsShape { IsText: false } parts => HasParts(value, parts.Parts), // IsText: one string, without an array
            ObjectShape { Collection: not null } => isArray, // the program's subclass of a .NET collection
            ObjectShape => value.ValueKind == JsonValueKind.Object,
            _ => !isArray,
        };

        bool HasParts(JsonElement array, Place[] places) => IsArrayOf(array, places.Length)
            && array.EnumerateArray().Zip(places).All(part => HasFormOf(part.First, part.Second.Shape));
    }

    public static bool IsArrayOf(JsonElement value, int length) =>
        value.ValueKind == JsonValueKind.Array && value.GetArrayLength() == length;

    // A string with half a surrogate pair is stored as ["utf-16", Base64], which must not be taken for a collection.
    private static bool IsText(JsonElement array) => IsArrayOf(array, 2)
        && array[0].ValueKind == JsonValueKind.String && array[0].ValueEquals("utf-16"u8)
        && array[1].ValueKind == JsonValueKind.String && array[1].TryGetBytesFromBase64(out _);

    /// <summary>The part of an array that a Memory or an ArraySegment refers to. Bytes are a Base64 string.</summary>
    private static JsonElement Slice(JsonElement array, int start, int length) =>
        JsonElement.Parse(length == 0 ? "[]" : JsonOfSlice(array, start, length), ImageFormat.AnyDepth);

    private static string JsonOfSlice(JsonElement array, int start, int length) =>
        array.ValueKind == JsonValueKind.String
            ? $"\"{Convert.ToBase64String(array.GetBytesFromBase64(), start, length)}\""
            : $"[{string.Join(',', array.EnumerateArray().Skip(start).Take(length).Select(one => one.GetRawText()))}]";

    private JsonElement Field(JsonElement holder, string name) => Follow(holder).GetProperty(name);

    // Records all objects that have an id. It does not enter static instances, whose content has ids of its own.
    private void Index(JsonElement value)
    {
        if (Member(value, ImageFormat.Id) is { ValueKind: JsonValueKind.Number } id)
            _objects[id.GetInt32()] = value;

        if (value.ValueKind == JsonValueKind.Array)
        {
            foreach (JsonElement item in value.EnumerateArray())
                Index(item);
        }
        else if (value.ValueKind == JsonValueKind.Object && Member(value, ImageFormat.Static) is null)
        {
            foreach (JsonProperty member in value.EnumerateObject())
                Index(member.Value);
        }
    }
}
