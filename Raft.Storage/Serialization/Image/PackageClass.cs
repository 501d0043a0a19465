using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Decides how to serialize a class whose private fields come from a third-party package. Objects are normally stored
/// field by field, but an update of the package may change those fields. So the writer first tries the public JSON of
/// the class (TryWriteJson). If that fails, it stores the fields and calls Warn.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal sealed class PackageClass(ObjectShape shape, ShapeCatalog catalog)
{
    // The names of the program's own projects, which are not packages.
    private static readonly Lazy<HashSet<string>> Projects = new(ReadProjects);

    // Whether TryWriteJson may succeed. It starts as true if all of these hold:
    // - The class itself comes from a package, and does not merely derive from one that does.
    // - It has neither a collection as its base class nor serialization callbacks.
    // - Each stored field is immutable, or is a collection of immutable values that the class does not expose.
    // The last rule exists because plain JSON loses object identity. If the value shared a list with the rest of the
    // state, a restore would create two lists, and a change to one would no longer show in the other.
    private bool _triesJson = IsPackage(shape.Type.Assembly, catalog) && shape is { Collection: null, Callbacks: null }
        && Array.TrueForAll(shape.Slots, slot => IsConstant(slot) || IsUnexposedPlainCollection(slot, shape));

    /// <summary>False for a class of the program that only derives from one of a package.</summary>
    public bool IsForeign { get; } = IsPackage(shape.Type.Assembly, catalog);

    /// <summary>Null unless a private field of the type is declared in a package.</summary>
    public static PackageClass? Of(ObjectShape shape, ShapeCatalog catalog) =>
        StoredAndIgnoredFields(shape).Any(field => IsPackage(field.DeclaringType!.Assembly, catalog) && IsHidden(field))
            ? new PackageClass(shape, catalog) : null;

    // Of the fields that are not stored (Omitted), this includes those marked [JsonIgnore] or [NonSerialized].
    private static IEnumerable<FieldInfo> StoredAndIgnoredFields(ObjectShape shape) =>
        shape.Slots.Select(slot => slot.Field).Concat(shape.Omitted.Where(ObjectShape.IsIgnored));

    /// <summary>
    /// Whether an assembly is a third-party package. Every assembly counts as one, except for .NET, FSharp.Core and the
    /// program. The program consists of the entry assembly, its Projects, and the assemblies that declare the state
    /// machine and its non-generic type arguments, such as TState.
    /// </summary>
    /// <remarks>
    /// If the state machine is a RaftDictionary, its type argument is not assumed to be the program's, because a
    /// program may well use a package's class for the dictionary's values.
    /// </remarks>
    private static bool IsPackage(Assembly assembly, ShapeCatalog catalog) =>
        assembly != catalog.Owner.Assembly && assembly != Assembly.GetEntryAssembly() && !assembly.IsFramework()
        && HasNameOfPackage(assembly)
        && (catalog.Owner.Is(typeof(RaftDictionary<>)) || !DeclaresTypeArgumentOf(catalog.Owner, assembly));

    // FSharp.Core is exempt, because the fields of its lists and options are as stable as the framework's.
    private static bool HasNameOfPackage(Assembly assembly) =>
        assembly.GetName().Name is { } name and not "FSharp.Core" && !Projects.Value.Contains(name);

    private static bool DeclaresTypeArgumentOf(Type stateMachine, Assembly assembly) => stateMachine.SelfAndBases()
        .SelectMany(level => level.GenericTypeArguments)
        .Any(root => !root.IsGenericType && root.Assembly == assembly);

    /// <summary>Warns once that a member or the root is stored as the private fields of such a class.</summary>
    public static void Warn(ImageFormat format, Place place, Type type)
    {
        Type holder = (place as Slot)?.Field.DeclaringType ?? place.Type;

        // format.Warn returns false while there is no logger, so a later call tries again.
        place.HasWarned = place.HasWarned || format.Warn(
            $"{holder.DisplayName()}{place.Name} is stored as the private fields of "
            + $"{type.DisplayName()}, which come from a package. They may mean something else in another process, or "
            + $"after an update. Add a JsonConverter<{type.DisplayName()}> to the options' Converters, or name one in "
            + "[JsonConverter] on the member. What is already stored then still opens.");
    }

    /// <summary>
    /// Serializes with System.Text.Json if that restores every field. Otherwise it returns null, for this value and for
    /// all later ones.
    /// </summary>
    public byte[]? TryWriteJson(object value)
    {
        try
        {
            // Test a round trip: the JSON must not be empty, and must restore the same values and comparers.
            if (_triesJson && catalog.PlainJson.TryGetTypeInfo(shape.Type, out JsonTypeInfo? contract)
                && JsonSerializer.SerializeToUtf8Bytes(value, contract) is var json && !"{}"u8.SequenceEqual(json)
                && IsRestoredFrom(json, contract, value))
            {
                return json;
            }
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            // The serializer does not support the class.
        }

        _triesJson = false;
        return null;
    }

    private bool IsRestoredFrom(byte[] json, JsonTypeInfo contract, object value) =>
        JsonSerializer.Deserialize(json, contract) is var copy && InitialValue.AreSame(value, copy, catalog)
        && HaveSameComparers(value, copy);

    private bool HaveSameComparers(object value, object? copy) => Array.TrueForAll(shape.Slots, slot =>
        CodeValues.ComparerOf(slot.Field.GetValue(value), catalog)
        == CodeValues.ComparerOf(slot.Field.GetValue(copy), catalog));

    /// <summary>The backing field of a public automatic property counts as public.</summary>
    public static bool IsHidden(FieldInfo field) =>
        !field.IsPublic && field.Declaration() is not PropertyInfo { GetMethod.IsPublic: true };

    // Whether any value in the place is immutable. An unsealed type could have a mutable subclass.
    private static bool IsConstant(Place place) => place.Type.IsSealed && place.Shape.IsDeeplyImmutable;

    // Whether the field is a collection of immutable values that no public field or property could hand out. The rest
    // of the state is then assumed not to refer to it.
    private static bool IsUnexposedPlainCollection(Slot slot, ObjectShape holder) =>
        slot.Shape is CollectionShape && slot.Shape.Places.All(IsPlain) && !slot.Field.IsPublic
        && !holder.Type.GetProperties().Any(property => property.PropertyType.IsAssignableFrom(slot.Type));

    // Whether the place holds an immutable value, or collections that contain only such values at any depth.
    private static bool IsPlain(Place place) =>
        IsConstant(place) || (place.Shape is CollectionShape && place.Shape.Places.All(IsPlain));

    /// <summary>The program's own libraries, as its .deps.json lists them.</summary>
    private static HashSet<string> ReadProjects()
    {
        try
        {
            string file = $"{AppContext.GetData("APP_CONTEXT_DEPS_FILES")}".Split(';')[0];
            return !File.Exists(file) ? []
                : [.. JsonElement.Parse(File.ReadAllText(file)).GetProperty("libraries").EnumerateObject()
                    .Where(library => library.Value.GetProperty("type").ValueEquals("project"))
                    .Select(library => library.Name.Split('/')[0])];
        }
        catch (Exception exception) when (exception is IOException or JsonException or KeyNotFoundException)
        {
            return [];
        }
    }
}
