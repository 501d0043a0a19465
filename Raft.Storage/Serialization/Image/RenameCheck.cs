using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Decides whether a row would change its meaning if a field that it has, and one that it lacks, were the same field
/// before and after a rename. A stored <c>CanWrite = false</c> must not become <c>MayWrite = true</c>. Thread-safe.
/// </summary>
/// <remarks>
/// An image does not name the types of its fields. So a stored value counts as being of a field's type if that field
/// would store it in the same way.
/// </remarks>
internal sealed class RenameCheck(ImageFormat format)
{
    // Only unset fields get here, so each class adds no more entries than it has had initial values.
    private readonly ConcurrentDictionary<(Slot Missing, string Stored), (bool HasType, object? Value)> _read = new();

    /// <param name="stored">The JSON of the field that this build lacks.</param>
    /// <param name="missing">A field that the image lacks.</param>
    /// <param name="initial">The value that this field has got.</param>
    /// <param name="notes">The notes of the image.</param>
    public bool WouldChange(byte[] stored, Slot missing, object? initial, JsonElement? notes)
    {
        // A zero that was stored in a nullable field has a note, by which it counts as data.
        if (initial is null && ImageNotes.IsZero(stored))
            return false;

        if (missing.Type == typeof(string) && IsTextOfOtherType(JsonElement.Parse(stored, ImageFormat.AnyDepth), notes))
            return false;

        (bool hasType, object? value) = _read.GetOrAdd(
            (missing, Encoding.UTF8.GetString(stored)), static (key, self) => self.Read(key.Missing, key.Stored), this);

        bool areEmpty = IsNullOrEmpty(value) && IsNullOrEmpty(initial);
        return hasType && !areEmpty && !InitialValue.AreSame(value, initial, format.Catalog);
    }

    // Enums, ids and times are stored as strings too.
    private static bool IsTextOfOtherType(JsonElement stored, JsonElement? notes) =>
        stored.ValueKind == JsonValueKind.String
        && (ImageNotes.FindNumber(notes, stored) is not null || stored.TryGetGuid(out _)
            || stored.TryGetDateTimeOffset(out _) || stored.ValueEquals("00:00:00"));

    // As for an added member, an empty collection stands for null.
    private bool IsNullOrEmpty(object? value) => value is null || InitialValue.IsEmpty(value, format.Catalog);

    private (bool HasType, object? Value) Read(Slot missing, string stored)
    {
        if (stored == "null")
        {
            NullabilityState declared = new NullabilityInfoContext().Create(missing.Field).ReadState;
            return (HasType: declared != NullabilityState.NotNull, Value: null);
        }

        try
        {
            object value = format.Read(Encoding.UTF8.GetBytes($"[{stored}]"), missing)!;
            byte[] again = ImageFormat.ToBytes(new ImageWriter(format), value, missing);
            return (HasType: JsonElement.Parse(again, ImageFormat.AnyDepth)[0].GetRawText() == stored, value);
        }
        catch (SerializationException)
        {
            return (HasType: false, Value: null);
        }
    }
}
