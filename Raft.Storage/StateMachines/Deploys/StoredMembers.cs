using System.Collections;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>The members in one build's state, from which a later build learns what it has changed.</summary>
internal sealed class StoredMembers
{
    private readonly HashSet<string> _lines;
    private readonly HashSet<string> _names;
    private readonly HashSet<string> _classes;
    private readonly HashSet<string> _stems;
    private readonly ILookup<string, string> _kinds;

    /// <param name="text">
    /// A line for each member: "Class.STEM", the kinds of collection in its type, that type, and the class's full name.
    /// Release 0.14.0 wrote only the first column, and only for public members.
    /// </param>
    public StoredMembers(string text)
    {
        _lines = [.. text.Split('\n', StringSplitOptions.RemoveEmptyEntries)];
        string[][] rows = [.. _lines.Select(line => line.Split('\t'))];
        _names = [.. rows.Select(row => row[0])];
        _classes = [.. _names.Select(name => name.Split('.')[0])];
        _stems = [.. _names.Select(name => name.Split('.')[^1])];
        _kinds = rows.Where(row => row.Length > 1).ToLookup(row => row[0], row => row[1]);
    }

    private bool HasOnlyPublic => _kinds.Count == 0;

    public static StoredMembers Of(StateTypes types) => new(
        string.Join('\n', types.Places.Where(place => place is Slot || place == types.Copier.Root).Select(LineOf)));

    /// <summary>A name without its case and its separators, which are all that naming conventions change.</summary>
    public static string Stem(string name) => string.Concat(name.Where(char.IsLetterOrDigit)).ToUpperInvariant();

    public override string ToString() => string.Join('\n', _lines);

    public bool IsSameAs(StoredMembers earlier) => _lines.SetEquals(earlier._lines);

    /// <summary>Whether a member has been removed, or has got another name.</summary>
    public bool LacksAnyOf(StoredMembers earlier) => !earlier._stems.IsSubsetOf(_stems);

    public bool HasAdded(Slot slot, StoredMembers earlier)
    {
        string name = NameOf(slot);
        if (!_names.Contains(name) || earlier._names.Contains(name))
            return false;

        bool isClassKnown = earlier._classes.Contains(slot.Field.DeclaringType!.Name);
        if (earlier.HasOnlyPublic)
            return isClassKnown && !PackageClass.IsHidden(slot.Field);

        // An unknown class may be a renamed one, so only the names of its members can tell.
        return isClassKnown || !earlier._stems.Contains(Stem(slot.StoredName));
    }

    /// <summary>Whether the root or a member may have been another kind of collection, such as a set.</summary>
    public bool HasChangedKind(Place place, StoredMembers earlier) =>
        !earlier.HasOnlyPublic && _kinds[NameOf(place)].Except(earlier._kinds[NameOf(place)]).Any();

    private static string LineOf(Place place) =>
        $"{NameOf(place)}\t{KindsIn(place.Type)}\t{place.Type}\t{(place as Slot)?.Field.DeclaringType}";

    private static string NameOf(Place place) =>
        place is Slot slot ? $"{slot.Field.DeclaringType!.Name}.{Stem(slot.StoredName)}" : ".";

    // All lists have the same order, so they count as one kind.
    private static string KindsIn(Type type)
    {
        Type[] inner = type.IsArray ? [type.GetElementType()!] : type.GenericTypeArguments;
        string within = string.Concat(inner.Select(KindsIn));
        bool isCollection = type != typeof(string) && type.IsAssignableTo(typeof(IEnumerable));
        return isCollection ? $"{(ClassPlan.IsList(type) ? "list" : type.Name)}({within})" : within;
    }
}
