using System.Runtime.InteropServices;
using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>Computes the members of a typed command's <see cref="Fingerprint"/>. Used only by the apply loop.</summary>
/// <remarks>
/// A fingerprint may come from the snapshot of a build with other types, in which an equal command has another hash. So
/// each member of the command has its own hash, whose key is the member's name and the <i>layout</i> of its type: the
/// names and types of all fields within it. A member that a build has added, removed or changed then has no
/// counterpart, and the others are still compared.
/// </remarks>
internal sealed class CommandFingerprints(ShapeCatalog catalog, Type command)
{
    // Generic types may expand forever.
    private const int MaxShapes = 4096;

    private readonly Place _root = new(catalog, command, "");
    private readonly RequestHash _hash = new(catalog, isShort: true);
    private readonly Dictionary<Shape, long> _layouts = [];
    private readonly List<long> _members = [];

    /// <exception cref="System.Runtime.Serialization.SerializationException">A part is not plain data.</exception>
    public long[] MembersOf(object value)
    {
        _members.Clear();
        if (_hash.FieldsOf(value, _root) is not { } shape)
        {
            AddMember("", value, _root);
            return [.. _members];
        }

        // Commands of two classes may have no member in common.
        long key = Fingerprint.HashOf(_root.Shape is ObjectShape ? "$class" : "$derived class");
        _members.Add(Fingerprint.Member(key, Fingerprint.HashOf(_hash.ClassOf(shape, _root) ?? "")));
        shape.Callbacks?.OnSerializing?.Invoke(value);
        foreach (Slot slot in shape.Slots)
        {
            if (!slot.IsDerived)
                AddMember(slot.StoredName, slot.Field.GetValue(value), slot);
        }

        shape.Callbacks?.OnSerialized?.Invoke(value);
        return [.. _members];
    }

    // What a later build may change without changing the hashes is left out: the names of the program's types, the
    // width of a number, and the class of a collection.
    private static string KindOf(Shape shape) => shape switch
    {
        ConvertedShape => "converted",
        ScalarShape when shape.Type.IsEnum => "enum",
        ScalarShape when Type.GetTypeCode(shape.Type) is >= TypeCode.SByte and <= TypeCode.Decimal => "number",
        CollectionShape => shape.IsUnordered ? "set" : "sequence",
        _ when shape.Type.IsFramework() => shape.Type.Name,
        _ => shape.Type.IsAbstract ? "abstract" : "class",
    };

    private void AddMember(string name, object? value, Place place)
    {
        UInt128 hash = _hash.Of(value, place);
        long content = Fingerprint.Combine((long)(hash >> 64), (long)hash);
        long key = Fingerprint.Combine(Fingerprint.HashOf(name), LayoutOf(place.Shape));
        (long classes, long layouts) = (0, 0);
        foreach ((Shape shape, string className) in _hash.Classes)
        {
            classes += Fingerprint.HashOf(className);
            layouts += LayoutOf(shape);
        }

        if (_hash.Classes.Count == 0)
        {
            _members.Add(Fingerprint.Member(key, content));
            return;
        }

        // Derived classes have layouts of their own. So only their names are compared under the member's usual key.
        _members.Add(Fingerprint.Member(key, classes));
        _members.Add(Fingerprint.Member(Fingerprint.Combine(key, layouts), content));
    }

    private long LayoutOf(Shape shape)
    {
        ref long layout = ref CollectionsMarshal.GetValueRefOrAddDefault(_layouts, shape, out bool isKnown);
        if (!isKnown)
            layout = FindLayout(shape);

        return layout;
    }

    private static long FindLayout(Shape root)
    {
        long layout = Fingerprint.HashOf(KindOf(root));
        HashSet<Shape> seen = [root];
        Queue<Shape> open = new(seen);
        while (seen.Count < MaxShapes && open.TryDequeue(out Shape? shape))
        {
            foreach (Place place in shape.Places)
            {
                layout += Fingerprint.HashOf($"{(place as Slot)?.StoredName}:{KindOf(place.Shape)}");
                if (seen.Add(place.Shape))
                    open.Enqueue(place.Shape);
            }
        }

        return layout;
    }
}
