using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>
/// Collects the notes at the end of an image (the JSON of an object graph). They guide a reader whose build lacks a
/// stored member or class. By default, that reader assumes that a member with null, 0 or false was never set, that any
/// other value is data, and that an unknown class has moved to another namespace. The notes list the exceptions: true
/// marks a name that the reader must know, and false marks one that it may ignore. "$enums" gives the number of each
/// enum value, for a build that has changed a member from an enum to a number. "$kinds" lists the members in which the
/// program has replaced the initializer's kind of collection.
/// </summary>
internal sealed class ImageNotes(ShapeCatalog catalog)
{
    private static readonly JsonEncodedText Enums = JsonEncodedText.Encode("$enums");
    private static readonly JsonEncodedText Kinds = JsonEncodedText.Encode("$kinds");

    private readonly Dictionary<string, decimal?> _numbers = []; // null if two enums disagree
    private readonly List<InitialValue> _members = [];
    private readonly HashSet<string> _classes = [];
    private readonly HashSet<string> _kinds = [];
    private readonly List<ObjectShape> _holders = [];
    private Seen[] _seen = [];

    // What a member has held in the objects written so far. "Unset" means its initial value, and "zero" means null, 0
    // or false. The flags ascend in precedence, so comparing a combination with a flag tests the highest one seen.
    [Flags]
    private enum Seen : byte
    {
        Unset = 1,
        UnsetButNotZero = 2,
        SetToZero = 4,
        Data = 8,
    }

    /// <summary>Whether even an empty list of kinds is written. Commands and values save those bytes.</summary>
    public bool ListsKinds { get; set; }

    public static bool IsZero(ReadOnlySpan<byte> json) =>
        json.SequenceEqual("null"u8) || json.SequenceEqual("0"u8) || json.SequenceEqual("false"u8);

    public static string NameOf(Type holder, string member) => $"{holder.Name}.{member}";

    /// <summary>
    /// The note on a member; null if there is none. If there is no note under the holder's name, the class may have
    /// been renamed, so the notes on this member in all unknown classes count. The result is then true if any of them
    /// is true, and false if all of them are false.
    /// </summary>
    public static bool? Find(JsonElement? stored, Type holder, string member, TypeNames names) =>
        stored is not { } notes ? null : FindInNotes(notes, holder, member, names);

    private static bool? FindInNotes(JsonElement notes, Type holder, string member, TypeNames names) =>
        notes.TryGetProperty(NameOf(holder, member), out JsonElement own) ? own.GetBoolean()
        : FindInUnknownClasses(notes, member, names);

    /// <summary>
    /// Whether the writer itself has put a collection into a member that <see cref="Slot.NeedsInitialKind"/>; if not,
    /// the member has changed since. Null if the image does not say, like those of release 0.5.0 and most values.
    /// </summary>
    public static bool? IsOwnKind(JsonElement? notes, Slot slot, Shape shape) =>
        IsListedInKinds(notes, slot) ?? (shape is CollectionShape { NeedsComparer: true } ? false : null);

    // Null if the image has no list of kinds.
    private static bool? IsListedInKinds(JsonElement? notes, Slot slot) =>
        StoredGraph.Member(notes ?? default, Kinds)?.EnumerateArray().Any(name => name.ValueEquals(slot.StoredName));

    /// <summary>The number that a stored value had, if it is an enum's name.</summary>
    public static JsonElement? FindNumber(JsonElement? notes, JsonElement value) =>
        value.ValueKind == JsonValueKind.String ? FindNumber(notes, value.GetString()!) : null;

    public static JsonElement? FindNumber(JsonElement? notes, string name) =>
        StoredGraph.Member(notes ?? default, Enums) is { } numbers
        && numbers.TryGetProperty(name, out JsonElement number) ? number : null;

    public void Clear()
    {
        foreach (InitialValue member in _members)
            _seen[member.Number] = 0;

        _members.Clear();
        _classes.Clear();
        _kinds.Clear();
        _holders.Clear();
        ListsKinds = false;
        _numbers.Clear();
    }

    public void AddClass(string name) => _classes.Add(name);

    public void AddKind(Slot slot) => _kinds.Add(slot.StoredName);

    /// <summary>Records that the image contains an object of this class.</summary>
    public void AddHolder(ObjectShape shape)
    {
        foreach (ObjectShape known in _holders)
        {
            if (known == shape)
                return;
        }

        _holders.Add(shape);
    }

    /// <summary>Notes the number of an enum value, and returns its name.</summary>
    public string AddEnum(string name, object value)
    {
        decimal number = Convert.ToDecimal(value, CultureInfo.InvariantCulture);
        ref decimal? noted = ref CollectionsMarshal.GetValueRefOrAddDefault(_numbers, name, out bool exists);
        noted = !exists || noted == number ? number : null;
        return name;
    }

    public void Add(InitialValue member, object? value)
    {
        if (member.Number >= _seen.Length)
            Array.Resize(ref _seen, 2 * (member.Number + 1));

        ref Seen seen = ref _seen[member.Number];
        if (seen == 0)
            _members.Add(member);

        // Once one object has set the member, a reader that lacks it must fail, whatever the other objects hold.
        if (seen < Seen.SetToZero)
        {
            seen |= member.IsUnset(value, catalog) ? SeenIfUnset(value) : SeenIfSet(value);
        }
    }

    /// <summary>Writes the last element of an image, if there is anything to note.</summary>
    public void Write(Utf8JsonWriter json)
    {
        int depth = json.CurrentDepth;
        foreach (InitialValue member in _members)
        {
            // Only UnsetButNotZero and SetToZero contradict what a reader assumes by default.
            Seen seen = _seen[member.Number];
            if (NeedsNote(seen))
                EnsureOpen().WriteBoolean(member.Name, seen >= Seen.SetToZero);

            // Another class may have data in a member of the same name. If that class is renamed, Find would apply the
            // "false" above to it. A null note without a class name prevents that, since not all notes are false.
            if (_holders.Count > 1 && IsNotedAsIgnorable(seen) && MayHaveData(member.StoredName))
            {
                EnsureOpen().WriteNull($".{member.StoredName}");
            }
        }

        if (ListsKinds || _kinds.Count > 0)
        {
            EnsureOpen().WriteStartArray(Kinds);
            foreach (string name in _kinds)
                json.WriteStringValue(name);

            json.WriteEndArray();
        }

        foreach (string name in _classes)
            EnsureOpen().WriteBoolean(name, true);

        if (_numbers.Count > 0)
            EnsureOpen().WriteStartObject(Enums);

        foreach ((string name, decimal? number) in _numbers)
        {
            if (number is not null)
                json.WriteNumber(name, number.Value);
        }

        while (json.CurrentDepth > depth)
            json.WriteEndObject();

        // Opens the element at the first note, so that an image without notes has none.
        Utf8JsonWriter EnsureOpen()
        {
            if (json.CurrentDepth == depth)
            {
                json.WriteStartObject();
                json.WriteStartObject(ImageFormat.Notes);
            }

            return json;
        }
    }

    /// <summary>Whether a member with this name in any of the written classes may hold data without a note.</summary>
    private bool MayHaveData(string name)
    {
        foreach (ObjectShape holder in _holders)
        {
            if (holder.TryFind(name, out int index) && index != ObjectShape.Dropped
                && (holder.InitialValues[index] is not { } member || _seen[member.Number] >= Seen.Data))
            {
                return true;
            }
        }

        return false;
    }

    private static Seen SeenIfUnset(object? value) => InitialValue.IsZero(value) ? Seen.Unset : Seen.UnsetButNotZero;

    private static Seen SeenIfSet(object? value) => InitialValue.IsZero(value) ? Seen.SetToZero : Seen.Data;

    /// <summary>Whether the highest flag is UnsetButNotZero or SetToZero.</summary>
    private static bool NeedsNote(Seen seen) => seen is > Seen.Unset and < Seen.Data;

    /// <summary>Whether the highest flag is UnsetButNotZero, so that the note is false.</summary>
    private static bool IsNotedAsIgnorable(Seen seen) => seen is > Seen.Unset and < Seen.SetToZero;

    private static bool? FindInUnknownClasses(JsonElement notes, string member, TypeNames names)
    {
        List<JsonValueKind> verdicts = notes.EnumerateObject()
            .Where(note => note.Name.Split('.', 2) is [var type, var name] && name == member
                && !names.Classes.Contains(type))
            .Select(note => note.Value.ValueKind).Distinct().ToList();
        return verdicts.Contains(JsonValueKind.True) ? true
            : verdicts is [JsonValueKind.False] ? false
            : null;
    }
}
