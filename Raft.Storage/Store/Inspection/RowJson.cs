using System.Buffers;
using System.Runtime.Serialization;
using System.Text.Json;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>Converts between the image of a row (see <see cref="ImageFormat"/>) and the JSON of its value.</summary>
/// <remarks>
/// The JSON is the image's root. If objects were too deep to be written in place, it is {"$parts":[root, objects]}.
/// The image's notes are never a part of it.
/// </remarks>
internal static class RowJson
{
    private static readonly JsonEncodedText Parts = JsonEncodedText.Encode("$parts");

    /// <summary>Null if the row is in a format of the program's own.</summary>
    public static string? Read(StoreItem row)
    {
        if (ParseImage(row.Value) is not { } image)
        {
            // Release 0.4.0 has stored the values of a dictionary as plain JSON.
            return row.Table == StoreItem.DictionaryTable ? TryParse(row.Value)?.GetRawText() : null;
        }

        int count = image.GetArrayLength() - (NotesOf(image) is null ? 0 : 1);
        IEnumerable<string> parts = image.EnumerateArray().Take(count).Select(part => part.GetRawText());
        return count == 1 ? parts.First() : $"{{\"{Parts}\":[{string.Join(',', parts)}]}}";
    }

    /// <summary>Returns the image of a value, with the notes of the row that it replaces.</summary>
    /// <exception cref="SerializationException">The text is not JSON.</exception>
    public static byte[] Write(string json, ReadOnlySpan<byte> former)
    {
        ArrayBufferWriter<byte> bytes = new();
        bytes.Write([ImageFormat.Marker]);
        try
        {
            JsonElement value = JsonElement.Parse(json, ImageFormat.AnyDepth with { AllowDuplicateProperties = false });
            using Utf8JsonWriter writer = new(bytes, ImageWriter.Options);
            writer.WriteStartArray();
            foreach (JsonElement part in PartsOf(value))
                part.WriteTo(writer);

            if (ParseImage(former) is { } image && NotesOf(image) is { } notes)
                WriteNotes(writer, notes, image, value);

            writer.WriteEndArray();
        }
        catch (Exception exception) when (exception is JsonException or InvalidOperationException or ArgumentException)
        {
            throw new SerializationException($"The value is not valid JSON. {exception.Message}", exception);
        }

        return bytes.WrittenSpan.ToArray();
    }

    private static JsonElement[] PartsOf(JsonElement value) =>
        StoredGraph.Member(value, Parts) is { } parts && parts.GetArrayLength() > 0
            ? [.. parts.EnumerateArray()] : [value];

    /// <summary>
    /// The note "Class.member": false lets a build without that member drop it, because it has its initial value. If
    /// the member has a new value, the note becomes true, so that such a build refuses the row instead of losing data.
    /// </summary>
    private static void WriteNotes(Utf8JsonWriter writer, JsonElement notes, JsonElement former, JsonElement value)
    {
        writer.WriteStartObject();
        writer.WriteStartObject(ImageFormat.Notes);
        foreach (JsonProperty note in notes.EnumerateObject())
        {
            if (note.Value.ValueKind == JsonValueKind.False && note.Name.Split('.', 2) is [_, string member])
                writer.WriteBoolean(note.Name, HasNewValue(member));
            else
                note.WriteTo(writer);
        }

        writer.WriteEndObject();
        writer.WriteEndObject();

        bool HasNewValue(string member)
        {
            List<JsonElement> before = ValuesOf(member, former);
            List<JsonElement> after = ValuesOf(member, value);
            return after.Where((one, index) => index >= before.Count || !JsonElement.DeepEquals(one, before[index]))
                .Any();
        }
    }

    /// <summary>The values of all members with a name, at any depth.</summary>
    private static List<JsonElement> ValuesOf(string member, JsonElement root)
    {
        List<JsonElement> values = [];
        Collect(root);
        return values;

        void Collect(JsonElement element)
        {
            if (element.ValueKind == JsonValueKind.Array)
            {
                foreach (JsonElement item in element.EnumerateArray())
                    Collect(item);
            }
            else if (element.ValueKind == JsonValueKind.Object)
            {
                foreach (JsonProperty property in element.EnumerateObject())
                {
                    if (property.NameEquals(member))
                        values.Add(property.Value);
                    else
                        Collect(property.Value);
                }
            }
        }
    }

    private static JsonElement? NotesOf(JsonElement image) =>
        image.GetArrayLength() is > 1 and int length ? StoredGraph.Member(image[length - 1], ImageFormat.Notes) : null;

    private static JsonElement? ParseImage(ReadOnlySpan<byte> bytes)
    {
        JsonElement? image = bytes is [ImageFormat.Marker, (byte)'[', ..] ? TryParse(bytes[1..]) : null;
        return image?.GetArrayLength() > 0 ? image : null;
    }

    private static JsonElement? TryParse(ReadOnlySpan<byte> json)
    {
        try
        {
            return JsonElement.Parse(json, ImageFormat.AnyDepth);
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
