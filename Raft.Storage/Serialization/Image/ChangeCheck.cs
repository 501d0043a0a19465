using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Keeps an image from silently losing data or changing its meaning, when a build with other types reads it. The
/// <see cref="ImageReader"/> reports each suspicious value to an Add method, and calls Verify at the end. Only then
/// does it have the <see cref="ImageNotes"/>, the writer's hints about its own types.
/// </summary>
/// <remarks>
/// <code>
/// AddUnknown     The image has a field that the class lacks. That is harmless if the writer never set it.
/// AddOtherKind   A set was stored without a comparer, say, but its field's initializer has one. That is harmless
///                if the writing program had assigned such a set itself, and not if the initializer has changed.
/// AddAliased     An enum has an alias, such as Latest = V3. That is harmless unless it stood for V2 when stored.
/// AddReplaced    An object of a row has a field that the class lacks, and lacks one of the class. That is harmless
///                unless the field may have been renamed, and would then change its value.
/// </code>
/// </remarks>
internal sealed class ChangeCheck(ImageFormat format)
{
    private Dictionary<(ObjectShape Holder, string Name), bool>? _unknown; // true if any value is not zero
    private HashSet<(Slot Slot, Shape Shape)>? _otherKinds; // collections that differ from their initializers
    private HashSet<ScalarShape>? _aliased;
    private Dictionary<ObjectShape, string[]>? _storedNames; // in a row, for each class with unknown fields
    private Dictionary<(string Name, Slot Missing), (byte[] Stored, object? Initial)>? _replaced;

    /// <summary>The error for a stored field that this build's class lacks, with advice.</summary>
    public static SerializationException Lacks(ObjectShape shape, string name) => new(
        $"The data has a field '{name}', which {shape.Type.DisplayName()} lacks. " + RemedyFor(shape, name));

    public void AddUnknown(ObjectShape holder, string name, bool hasData) => HasDataFlag(holder, name) |= hasData;

    private ref bool HasDataFlag(ObjectShape holder, string name) =>
        ref CollectionsMarshal.GetValueRefOrAddDefault(_unknown ??= [], (holder, name), out _);

    /// <summary>Records a collection that, unlike its member's initializer, has no comparer or cannot grow.</summary>
    public void AddOtherKind(Slot slot, Shape shape) => (_otherKinds ??= []).Add((slot, shape));

    public void AddAliased(ScalarShape shape) => (_aliased ??= []).Add(shape);

    /// <summary>Records the names of all fields that an object of a row was stored with.</summary>
    public void AddStoredNames(ObjectShape holder, IEnumerable<string> names)
    {
        if (!(_storedNames ??= []).ContainsKey(holder))
            _storedNames[holder] = [.. names];
    }

    /// <summary>Records an unknown field with its JSON, and the value that a missing field has got.</summary>
    public void AddReplaced(string name, byte[] stored, Slot missing, object? initial) =>
        (_replaced ??= []).TryAdd((name, missing), (stored, initial));

    /// <param name="notes">The notes of the image, if it has any.</param>
    /// <param name="classesOfRow">The classes of the objects that were read, if the image is that of a row.</param>
    /// <param name="isAdapted">Whether the image comes from the <see cref="ImageAdapter"/>.</param>
    /// <exception cref="SerializationException">Data would be lost, or would change its meaning.</exception>
    public void Verify(JsonElement? notes, List<ObjectShape>? classesOfRow, bool isAdapted)
    {
        if (_unknown is not null)
            EnsureUnknownMembersAreUnset(notes, classesOfRow);

        if (_replaced is not null)
            EnsureNoRenameChangesAValue(notes);

        if (_otherKinds is not null || _aliased is not null)
            EnsureMeaningIsUnchanged(notes, isAdapted);
    }

    private static string RemedyFor(ObjectShape shape, string name) =>
        shape.Type.IsFramework() ? "Declare the member with the type that it had."
        : RemedyOutsideFramework(shape, name);

    private static string RemedyOutsideFramework(ObjectShape shape, string name) =>
        shape.Package is { IsForeign: true }
            ? "Go back to the version of the package that wrote it, give the type a JsonConverter, "
                + "and store the data again before you update the package."
            : $"If a newer build wrote it, deploy that build. If it was renamed, add [JsonPropertyName(\"{name}\")] to "
                + "the new one. To drop it, mark the type "
                + "[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)].";

    private void EnsureUnknownMembersAreUnset(JsonElement? notes, List<ObjectShape>? classesOfRow)
    {
        foreach (((ObjectShape shape, string name), bool isNotZero) in _unknown!)
        {
            // A note says whether the member held data. Without one, any value but null, 0 and false counts as data.
            if (ImageNotes.Find(notes, shape.Type, name, type => MayHaveBeen(shape, type)) ?? isNotZero)
                throw Lacks(shape, name);
        }

        // A table may be read through a second type, so the writer's class can be one that this build has too. If
        // other objects of the row are of that class, its notes are about those, unless the fields are the same.
        bool MayHaveBeen(ObjectShape holder, string type) =>
            classesOfRow is null ? !format.Catalog.Names.Classes.Contains(type)
            : classesOfRow.Find(read => read.Type.Name == type) is not { } other
                || other.Slots.Select(slot => slot.StoredName).ToHashSet().SetEquals(_storedNames![holder]);
    }

    private void EnsureNoRenameChangesAValue(JsonElement? notes)
    {
        foreach (((string name, Slot missing), (byte[] stored, object? initial)) in _replaced!)
        {
            if (!format.Renames.WouldChange(stored, missing, initial, notes))
                continue;

            throw new SerializationException(
                $"The data has a field '{name}' in place of {missing.Field.DeclaringType!.DisplayName()}{missing.Name}"
                + ", whose initial value differs from the stored one. If it was renamed, add "
                + $"[JsonPropertyName(\"{name}\")] to the new one. To drop it, mark the type "
                + "[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)].");
        }
    }

    /// <summary>
    /// Throws if a value fits this build's types, but meant something else to its writer. ImageFormat then reads the
    /// image again through the adapter.
    /// </summary>
    private void EnsureMeaningIsUnchanged(JsonElement? notes, bool isAdapted)
    {
        foreach (ScalarShape shape in _aliased ?? [])
        {
            if (Array.Find(shape.Aliases, alias => shape.FindOriginal(alias.Name, notes) is not null) is { } changed)
                throw new SerializationException($"{changed.Note} had another value when it was stored.");
        }

        foreach ((Slot slot, Shape shape) in _otherKinds ?? [])
        {
            // True: the writer chose this collection itself. False: the member has changed since. Null: unknown.
            bool? isOwn = ImageNotes.IsOwnKind(notes, slot, shape);
            if (isOwn == true)
                continue;

            string fault = $"{slot.Field.DeclaringType!.DisplayName()}{slot.Name} was stored "
                + (shape is CollectionShape { Comparer: not null } ? "without the comparer of its initializer."
                    : "as a list that cannot grow, unlike that of its initializer.");

            // A known change throws, so that the adapter gets its turn. After the adapter, or in doubt, it only warns.
            if (isOwn == false && !isAdapted)
                throw new SerializationException(fault);

            format.Warn($"{fault} It stays so. If the member has changed, replace the collection in OnDeserialized.");
        }
    }
}
