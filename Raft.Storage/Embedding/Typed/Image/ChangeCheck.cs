using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>
/// Collects where an image may come from a build with other types, and judges those places by the
/// <see cref="ImageNotes"/>, which an <see cref="ImageReader"/> meets last.
/// </summary>
internal sealed class ChangeCheck(ImageFormat format)
{
    private Dictionary<(ObjectShape Holder, string Name), bool>? _unknown; // true if any value is not zero
    private HashSet<(Slot Slot, Shape Shape)>? _otherKinds; // see Slot.NeedsInitialKind
    private HashSet<ScalarShape>? _aliased;

    public static SerializationException Lacks(ObjectShape shape, string name) => new(
        $"The data has a field '{name}', which {shape.Type.DisplayName()} lacks. "
        + (shape.Type.IsFramework() ? "Declare the member with the type that it had."
            : shape.Package is { IsForeign: true }
            ? "Go back to the version of the package that wrote it, give the type a JsonConverter, "
                + "and store the data again before you update the package."
            : $"If a newer build wrote it, deploy that build. If it was renamed, add [JsonPropertyName(\"{name}\")] to "
                + "the new one. To drop it, mark the type "
                + "[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)]."));

    public void AddUnknown(ObjectShape holder, string name, bool hasData) =>
        CollectionsMarshal.GetValueRefOrAddDefault(_unknown ??= [], (holder, name), out _) |= hasData;

    public void AddOtherKind(Slot slot, Shape shape) => (_otherKinds ??= []).Add((slot, shape));

    public void AddAliased(ScalarShape shape) => (_aliased ??= []).Add(shape);

    /// <param name="notes">The notes of the image, if it has any.</param>
    /// <param name="isAdapted">Whether the image comes from the <see cref="ImageAdapter"/>.</param>
    /// <exception cref="SerializationException">Data would be lost, or would change its meaning.</exception>
    public void Verify(JsonElement? notes, bool isAdapted)
    {
        if (_unknown is not null)
            EnsureUnknownMembersAreUnset(notes);

        if (_otherKinds is not null || _aliased is not null)
            EnsureMeaningIsUnchanged(notes, isAdapted);
    }

    private void EnsureUnknownMembersAreUnset(JsonElement? notes)
    {
        foreach (((ObjectShape shape, string name), bool isNotZero) in _unknown!)
        {
            if (ImageNotes.Find(notes, shape.Type, name, format.Catalog.Names) ?? isNotZero)
                throw Lacks(shape, name);
        }
    }

    /// <summary>Leaves to the adapter what fits this build, but meant something else according to the notes.</summary>
    private void EnsureMeaningIsUnchanged(JsonElement? notes, bool isAdapted)
    {
        foreach (ScalarShape shape in _aliased ?? [])
        {
            if (Array.Find(shape.Aliases, alias => shape.FindOriginal(alias.Name, notes) is not null) is { } changed)
                throw new SerializationException($"{changed.Note} had another value when it was stored.");
        }

        foreach ((Slot slot, Shape shape) in _otherKinds ?? [])
        {
            bool? isOwn = ImageNotes.IsOwnKind(notes, slot, shape);
            if (isOwn == true)
                continue;

            string fault = $"{slot.Field.DeclaringType!.DisplayName()}{slot.Name} was stored "
                + (shape is CollectionShape { Comparer: not null } ? "without the comparer of its initializer."
                    : "as a list that cannot grow, unlike that of its initializer.");
            format.Warn(isOwn == false && !isAdapted ? throw new SerializationException(fault)
                : $"{fault} It stays so. If the member has changed, replace the collection in OnDeserialized.");
        }
    }
}
