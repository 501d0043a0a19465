using System.Collections;
using System.Collections.Specialized;
using System.Diagnostics.CodeAnalysis;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Decides which fields of a class count in a <see cref="FieldDigest"/>. The private fields of .NET and of packages may
/// be caches that reads fill, and the program cannot mark them. A public view of the object counts in their place.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
internal sealed class ClassPlan
{
    private const string XmlNamespace = "System.Xml.Linq";

    public ClassPlan(ObjectShape shape, DigestRules rules)
    {
        Type type = shape.Type;
        View = ViewOf(shape);
        KeepsOrder = IsList(type) || type.IsAssignableTo(typeof(IOrderedDictionary));

        // The class of a mere wrapper does not count, so that it equals a list with the same elements.
        bool isWrapper = View is ClassView.Elements or ClassView.Memory && IsBuiltIn(type);
        Seed = isWrapper ? ValueHash.Collection : ValueHash.OfText(type.IsFramework() ? type.Name : type.ToString());

        Slot[] counted = isWrapper ? [] : Array.FindAll(shape.Slots, slot => Counts(slot, shape));
        Members = [.. counted.Where(slot => !rules.IsAdded(slot))
            .Select(slot => (slot, ValueHash.OfText(slot.StoredName), rules.IgnoresOrder(slot)))];
        AddedNames = [.. shape.Slots.Where(rules.IsAdded).Select(slot => StoredMembers.Stem(slot.StoredName))];
    }

    public long Seed { get; }

    public (Slot Slot, long Label, bool IgnoresOrder)[] Members { get; }

    public ClassView View { get; }

    /// <summary>Whether the order of the view's elements counts.</summary>
    public bool KeepsOrder { get; }

    /// <summary>The stems of the members that the view of a package's class must leave out.</summary>
    public HashSet<string> AddedNames { get; }

    /// <summary>Whether a type keeps its elements at the positions at which they were put.</summary>
    public static bool IsList(Type type) => type.IsAssignableTo(typeof(IList))
        || type.SelfAndBases().Any(level => level.Is(typeof(LinkedList<>)))
        || type.GetInterfaces().Append(type).Any(one => one.Is(typeof(IList<>)) || one.Is(typeof(IReadOnlyList<>)));

    private static bool IsBuiltIn(Type type) =>
        type.IsFramework() || type.IsGenerated() || type.Namespace == FSharpShape.Namespace;

    private static ClassView ViewOf(ObjectShape shape)
    {
        Type type = shape.Type;
        if (type.IsAssignableTo(typeof(Exception)))
            return ClassView.Message;
        if (type.Is(typeof(Memory<>)) || type.Is(typeof(ReadOnlyMemory<>)))
            return ClassView.Memory;
        if (type.SelfAndBases().Any(level => level.Namespace == XmlNamespace))
            return ClassView.Text;
        if (shape.Collection is not null)
            return ClassView.None;
        if (type.SelfAndBases().Any(level => IsBuiltIn(level) && level.IsAssignableTo(typeof(IEnumerable))))
            return ClassView.Elements;
        if (shape is not { Package.IsForeign: true, IsDeeplyImmutable: false })
            return ClassView.None;

        return type.IsAssignableTo(typeof(IEnumerable)) ? ClassView.Elements : ClassView.Json;
    }

    private bool Counts(Slot slot, ObjectShape shape)
    {
        if (slot.Field == shape.StoredHashCode)
            return false;
        if (shape.Type.Is(typeof(LinkedListNode<>)))
            return slot.Field.Name == "item"; // its list has the neighbors
        if (View == ClassView.None)
            return true;
        if (!slot.Field.DeclaringType!.IsFramework())
            return shape.Package is not { IsForeign: true } || !PackageClass.IsHidden(slot.Field);

        return View == ClassView.Message && slot.Field.Name is not ("_message" or "_source");
    }
}

/// <summary>What stands for the fields of a class that do not count.</summary>
internal enum ClassView
{
    None,

    /// <summary>What a collection enumerates.</summary>
    Elements,

    /// <summary>The content of a Memory, without the rest of its array.</summary>
    Memory,

    /// <summary>The text of an XML node.</summary>
    Text,

    /// <summary>The message of an exception.</summary>
    Message,

    /// <summary>The public members of a class from a package, as System.Text.Json writes them.</summary>
    Json,
}
