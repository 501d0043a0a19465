using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Lets one build of an application read data that a build with other classes has written. The writer appends notes to
/// each image.
/// </summary>
/// <remarks>
/// A reader may drop a member that it lacks only if the member is unset, that is, still has its initial value. Without
/// a note, it takes exactly the zero values (null, 0 and false) to be unset. The notes are:
/// <list type="bullet">
/// <item>"Class.member": false if the member is unset although not zero, and true if it was set to zero.</item>
/// <item>A class name, if another class has the same short name and must not be taken for it.</item>
/// <item>"$enums": the number of each enum value, for a build that has changed the member to a number.</item>
/// <item>"$kinds": the members whose collection the program has replaced with another kind than the initializer's,
/// namely one that lacks its comparer or cannot grow.</item>
/// </list>
/// For example, a new build adds "int Priority = 3" to Order. While all orders have 3, it notes "Order.Priority":
/// false, and the old build drops the member. Once an order has 5, there is no note, and the old build refuses the
/// image.
/// </remarks>
internal sealed class ImageNotes(ShapeCatalog catalog)
{
    private static readonly JsonEncodedText Enums = JsonEncodedText.Encode("$enums");
    private static readonly JsonEncodedText Kinds = JsonEncodedText.Encode("$kinds");

    private readonly Dictionary<string, decimal?> _enumNumbers = []; // null if two enums disagree
    private readonly List<InitialValue> _members = []; // the members that were passed to Add, each once
    private readonly HashSet<string> _classesWithNamesake = [];
    private readonly HashSet<string> _membersWithOwnKind = [];
    private readonly List<ObjectShape> _writtenClasses = [];
    private Seen[] _seen = []; // indexed by InitialValue.Number

    // What a member has held in the objects written so far. Data is a value that is neither initial nor zero. Only the
    // highest flag counts, which is why the code compares with < and >.
    [Flags]
    private enum Seen : byte
    {
        Unset = 1,
        UnsetButNotZero = 2,
        SetToZero = 4,
        Data = 8,
    }

    /// <summary>Whether "$kinds" is written even if empty, which tells a reader that nothing was replaced.</summary>
    public bool AlwaysListsKinds { get; set; }

    public static bool IsZero(ReadOnlySpan<byte> json) =>
        json.SequenceEqual("null"u8) || json.SequenceEqual("0"u8) || json.SequenceEqual("false"u8);

    public static string NameOf(Type holder, string member) => $"{holder.Name}.{member}";

    /// <summary>
    /// The note on a member: true if it was set, false if it may be dropped, and null if there is no note. If there is
    /// none under the holder's name, the object was stored as another class, so the notes on this member in all classes
    /// count that the holder may have been. The result is then true if any is true, and false if all are false.
    /// </summary>
    public static bool? Find(JsonElement? stored, Type holder, string member, Func<string, bool> mayHaveBeen)
    {
        if (stored is not { } notes)
            return null;

        return notes.TryGetProperty(NameOf(holder, member), out JsonElement own)
            ? own.GetBoolean() : FindInOtherClasses(notes, member, mayHaveBeen);
    }

    /// <summary>
    /// Tells why a stored collection differs from what this build's initializer creates. True: the application assigned
    /// it on purpose. False: the initializer has changed since. Without "$kinds" the result is null (unknown), or false
    /// if the keys cannot be sorted without a comparer.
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
        _classesWithNamesake.Clear();
        _membersWithOwnKind.Clear();
        _writtenClasses.Clear();
        AlwaysListsKinds = false;
        _enumNumbers.Clear();
    }

    public void AddClassWithNamesake(string name) => _classesWithNamesake.Add(name);

    /// <summary>Lists a member in "$kinds", because the program has assigned its own kind of collection.</summary>
    public void AddOwnKind(Slot slot) => _membersWithOwnKind.Add(slot.StoredName);

    public void AddHolder(ObjectShape shape)
    {
        foreach (ObjectShape known in _writtenClasses)
        {
            if (known == shape)
                return;
        }

        _writtenClasses.Add(shape);
    }

    /// <summary>Notes the number of an enum value, and returns its name.</summary>
    public string AddEnum(string name, object value)
    {
        decimal number = Convert.ToDecimal(value, CultureInfo.InvariantCulture);
        ref decimal? noted = ref CollectionsMarshal.GetValueRefOrAddDefault(_enumNumbers, name, out bool exists);
        noted = !exists || noted == number ? number : null;
        return name;
    }

    /// <summary>Records whether one written object still has the initial value in this member.</summary>
    public void Add(InitialValue member, object? value)
    {
        if (member.Number >= _seen.Length)
            Array.Resize(ref _seen, 2 * (member.Number + 1));

        ref Seen seen = ref _seen[member.Number];
        if (seen == 0)
            _members.Add(member);

        // Once one object has set the member, a reader that lacks it must fail, whatever the other objects hold.
        if (!WasSet(seen))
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
            Seen seen = _seen[member.Number];
            if (NeedsNote(seen))
                EnsureOpen().WriteBoolean(member.Name, WasSet(seen));

            // Suppose A.x is noted as false, B.x holds data, and a later build renames both classes. Find would apply
            // A's note to B, and drop the data. The extra note ".x": null makes the notes disagree, so none counts.
            if (_writtenClasses.Count > 1 && IsNotedAsIgnorable(seen) && MayHaveData(member.StoredName))
            {
                EnsureOpen().WriteNull($".{member.StoredName}");
            }
        }

        if (AlwaysListsKinds || _membersWithOwnKind.Count > 0)
        {
            EnsureOpen().WriteStartArray(Kinds);
            foreach (string name in _membersWithOwnKind)
                json.WriteStringValue(name);

            json.WriteEndArray();
        }

        foreach (string name in _classesWithNamesake)
            EnsureOpen().WriteBoolean(name, true);

        if (_enumNumbers.Count > 0)
            EnsureOpen().WriteStartObject(Enums);

        foreach ((string name, decimal? number) in _enumNumbers)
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
        foreach (ObjectShape holder in _writtenClasses)
        {
            // Dropped means that the class has such a field, but does not store it.
            if (holder.TryFind(name, out int index) && index != ObjectShape.Dropped
                && IsUntrackedOrHasData(holder, index))
            {
                return true;
            }
        }

        return false;
    }

    // A slot without an InitialValue is not tracked in _seen, so it has to be assumed to hold data.
    private bool IsUntrackedOrHasData(ObjectShape holder, int index) =>
        holder.InitialValues[index] is not { } member || _seen[member.Number] >= Seen.Data;

    private static Seen SeenIfUnset(object? value) => InitialValue.IsZero(value) ? Seen.Unset : Seen.UnsetButNotZero;

    private static Seen SeenIfSet(object? value) => InitialValue.IsZero(value) ? Seen.SetToZero : Seen.Data;

    private static bool WasSet(Seen seen) => seen >= Seen.SetToZero;

    private static bool NeedsNote(Seen seen) => seen is > Seen.Unset and < Seen.Data;

    /// <summary>Whether the highest flag is UnsetButNotZero, so that the note is false.</summary>
    private static bool IsNotedAsIgnorable(Seen seen) => seen is > Seen.Unset and < Seen.SetToZero;

    /// <summary>Combines the notes "X.member" of several classes X, as described at Find.</summary>
    private static bool? FindInOtherClasses(JsonElement notes, string member, Func<string, bool> mayHaveBeen)
    {
        List<JsonValueKind> verdicts = notes.EnumerateObject()
            .Where(note => note.Name.Split('.', 2) is [var type, var name] && name == member && mayHaveBeen(type))
            .Select(note => note.Value.ValueKind).Distinct().ToList();
        return verdicts.Contains(JsonValueKind.True) ? true
            : verdicts is [JsonValueKind.False] ? false
            : null;
    }
}
