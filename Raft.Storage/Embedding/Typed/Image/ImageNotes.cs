using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>
/// Collects what a build that lacks a member or a class cannot see for itself. Such a build takes null, 0 and false
/// for a member that was never set, anything else for data, and an unknown class for one that has moved. The notes
/// list the exceptions: true for a name that a reader must know, and false for one that it may ignore.
/// </summary>
internal sealed class ImageNotes(ShapeCatalog catalog)
{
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
        : notes.EnumerateObject().Any(note => note.Value.GetBoolean() && note.Name.Split('.', 2) is [var type, var name]
            && name == member && !names.Classes.Contains(type)) ? true : null;

    public void Clear()
    {
        foreach (InitialValue member in _members)
            _seen[member.Number] = 0;

        _members.Clear();
        _classes.Clear();
    }

    public void AddClass(string name) => _classes.Add(name);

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
