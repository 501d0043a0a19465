using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>
/// Collects what a build that lacks a member or a class cannot see for itself. Such a build takes null, 0 and false
/// for a member that was never set, anything else for data, and an unknown class for one that has moved. The notes
/// list the exceptions: true for a name that a reader must know, and false for one that it may ignore.
/// They also have the number of each enum value, for a build in which its member has become a number.
/// </summary>
internal sealed class ImageNotes(ShapeCatalog catalog)
{
    private static readonly JsonEncodedText Enums = JsonEncodedText.Encode("$enums");

    private readonly Dictionary<string, decimal?> _numbers = []; // null if two enums disagree
    private readonly List<InitialValue> _members = [];
    private readonly HashSet<string> _classes = [];
    private Seen[] _seen = [];

    [Flags]
    private enum Seen : byte
    {
        Unset = 1,
        UnsetButNotZero = 2,
        SetToZero = 4,
        Data = 8,
    }

    public static bool IsZero(ReadOnlySpan<byte> json) =>
        json.SequenceEqual("null"u8) || json.SequenceEqual("0"u8) || json.SequenceEqual("false"u8);

    public static string NameOf(Type holder, string member) => $"{holder.Name}.{member}";

    /// <summary>The note on a member; null if there is none. Its class may have had another name.</summary>
    public static bool? Find(JsonElement? stored, Type holder, string member, TypeNames names) =>
        stored is not { } notes ? null
        : notes.TryGetProperty(NameOf(holder, member), out JsonElement own) ? own.GetBoolean()
        : notes.EnumerateObject().Any(note => note.Value.ValueKind == JsonValueKind.True
            && note.Name.Split('.', 2) is [var type, var name] && name == member && !names.Classes.Contains(type))
            ? true : null;

    /// <summary>The number that a stored value had, if it is an enum's name.</summary>
    public static JsonElement? FindNumber(JsonElement? notes, JsonElement value) =>
        value.ValueKind == JsonValueKind.String && StoredGraph.Member(notes ?? default, Enums) is { } numbers
        && numbers.TryGetProperty(value.GetString()!, out JsonElement number) ? number : null;

    public void Clear()
    {
        foreach (InitialValue member in _members)
            _seen[member.Number] = 0;

        _members.Clear();
        _classes.Clear();
        _numbers.Clear();
    }

    public void AddClass(string name) => _classes.Add(name);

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

        // One object with data stops a reader, whatever the others hold.
        if (seen < Seen.SetToZero)
        {
            seen |= InitialValue.AreSame(member.Value, value, catalog)
                ? InitialValue.IsZero(value) ? Seen.Unset : Seen.UnsetButNotZero
                : InitialValue.IsZero(value) ? Seen.SetToZero : Seen.Data;
        }
    }

    /// <summary>Writes the last element of an image, if there is anything to note.</summary>
    public void Write(Utf8JsonWriter json)
    {
        int depth = json.CurrentDepth;
        foreach (InitialValue member in _members)
        {
            if (_seen[member.Number] is > Seen.Unset and < Seen.Data and var seen)
                Begin().WriteBoolean(member.Name, seen >= Seen.SetToZero);
        }

        foreach (string name in _classes)
            Begin().WriteBoolean(name, true);

        if (_numbers.Count > 0)
            Begin().WriteStartObject(Enums);

        foreach ((string name, decimal? number) in _numbers)
        {
            if (number is not null)
                json.WriteNumber(name, number.Value);
        }

        while (json.CurrentDepth > depth)
            json.WriteEndObject();

        Utf8JsonWriter Begin()
        {
            if (json.CurrentDepth == depth)
            {
                json.WriteStartObject();
                json.WriteStartObject(ImageFormat.Notes);
            }

            return json;
        }
    }
}
