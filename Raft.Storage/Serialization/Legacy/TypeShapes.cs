using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Decides how the JSON of release 0.4.0 stores each member of the types below one root type. That release guessed from
/// names and types which fields are caches, and its data must be read with the same guesses. Thread-safe.
/// </summary>
/// <remarks>
/// The result for a type is its "shape". Types can be recursive, so there are two passes: Analyze makes an "outline"
/// from the type alone, and Refine corrects it with the outlines of the members' types. A "fault" is the reason why a
/// type cannot be read back. Each member gets a kind, as in this root class, where Order is a mutable class:
/// <code>
/// public Order[] Orders { get; set; }      Stored     System.Text.Json reads it
/// public int Total { get; private set; }   Restored   set afterwards, as is a get-only auto-property
/// private string[] _tags;                  Added      added to the JSON as "#_tags", and set afterwards
/// public string[] Tags => _tags;           View       fills _tags if the JSON lacks that field
/// private object _extra;                   Unstored   not read back, here because its real type is unknown
/// </code>
/// A further field, "private Order[] _ordersById", would be an Index: it is left out, since it may refer to the objects
/// in Orders. As it may be a cache, Refine would then make _tags Unstored too.
/// <para>
/// Index and Unstored members stay in the shape, so that ValueComparison, which compares a value with its restored
/// copy, can report their loss. Three other sorts of field are neither stored nor compared. The first two together are
/// the "omitted" fields:
/// </para>
/// <code>
/// infrastructure   holds no data: a lock, callback or logger
/// ignored          excluded by the program, as with [JsonIgnore], or a cached hash code
/// removed          dropped by Refine, which takes it for a cache or for a cache's validity flag
/// </code>
/// </remarks>
/// <param name="root">The type of the state, command, result or value.</param>
/// <param name="options">The program's options, with public fields included.</param>
/// <param name="hadFields">Whether the program's own options include fields.</param>
/// <param name="usesPrivateFields">False for Native AOT, whose published programs cannot see private fields.</param>
internal sealed class TypeShapes(Type root, JsonSerializerOptions options, bool hadFields, bool usesPrivateFields)
{
    private const string Unsupported = "is not supported by System.Text.Json. Use a list, set, dictionary or class of "
        + "your own, or add a JsonConverter.";

    private readonly ConcurrentDictionary<Type, TypeShape> _outlines = new();
    private readonly ConcurrentDictionary<Type, TypeShape> _shapes = new();
    private readonly ConcurrentDictionary<Type, bool> _isImmutable = new();

    public JsonSerializerOptions Options => options;

    public TypeShape Of(Type type) =>
        _shapes.GetOrAdd(type, static (key, self) => self.Refine(self.Outline(key)), this);

    /// <summary>Whether nothing that a value of this exact type refers to can change.</summary>
    public bool IsImmutable(Type type) => _isImmutable.GetOrAdd(
        type,
        static (key, self) => self.ReachableFrom(key, static _ => true).All(part => IsShallowlyImmutable(part.Shape)),
        this);

    /// <summary>Why a member's type cannot be read back, and how to fix that; null if it can.</summary>
    public string? FaultOf(MemberShape member) => FindFault(member.Type, static part => part.Kind == MemberKind.Stored);

    /// <summary>
    /// Guesses whether the class rebuilds an Index on demand, so that leaving it out loses nothing. It must be null and
    /// assignable after a restore, or else be named like a cache. Any other, such as an empty queue of pending jobs,
    /// would probably stay empty.
    /// </summary>
    public static bool MayBeRebuilt(MemberShape index, object? restored) =>
        restored is null ? index.IsAssignable : IsNamedLikeCache(index);

    // Judges the type itself, without its elements' and members' types. An abstract type may have mutable subtypes, and
    // an ignored member may hide mutable state. A struct may have setters, because they change just one copy of it.
    private static bool IsShallowlyImmutable(TypeShape shape) => shape.Type.IsScalar() || (shape.IsCollection
        ? shape.Type.IsIn("System.Collections.Immutable")
        : shape.Json?.Kind == JsonTypeInfoKind.Object && !shape.Type.IsAbstract && !shape.HasIgnoredMember
            && (shape.Type.IsValueType || !shape.HasAssignableMember));

    private static bool IsPublicData(MemberShape member) =>
        member is { Kind: MemberKind.Stored or MemberKind.Restored or MemberKind.View, IsComputed: false };

    private static bool IsPrivateNamed(MemberShape member, params string[] words) =>
        member.IsPrivate && words.Any(word => member.Name.Contains(word, StringComparison.OrdinalIgnoreCase));

    private static bool IsNamedLikeCache(MemberShape member) => IsPrivateNamed(member, "cache", "memo", "scratch");

    // "buil" matches both "build" and "built".
    private static bool IsValidityFlag(MemberShape member) => member.Type == typeof(bool)
        && IsPrivateNamed(member, "dirty", "stale", "fresh", "valid", "buil", "cache", "index", "computed", "loaded");

    // Whether a member can be null, and its name does not suggest that it belongs to a cache.
    private static bool IsNullableData(MemberShape member) =>
        (!member.Type.IsValueType || member.Type.Is(typeof(Nullable<>)))
        && !IsPrivateNamed(member, "buil", "cache", "index", "computed", "version");

    // Whether a private Index or Unstored field may be a cache, judging by its type. "Omitted" here just means that it
    // is not stored; it is not one of the OmittedFields.
    private static bool MayBeOmittedCache(MemberShape member) => member.IsPrivate
        && member.Type != typeof(object) && member.Kind != MemberKind.Added && !member.Type.IsScalar();

    private static bool IsQueue(MemberShape member) =>
        member.Type.Name.Split('`')[0] is "Queue" or "Stack" or "ConcurrentQueue" or "ConcurrentStack";

    private static bool HasJsonConstructor(JsonTypeInfo json) => json.CreateObject is not null
        || (json.ConstructorAttributeProvider is ConstructorInfo constructor
            ? BindsAllParameters(json, constructor) : json.Type.IsValueType);

    private static bool BindsAllParameters(JsonTypeInfo json, ConstructorInfo constructor) =>
        json.Properties.Count(property => property.AssociatedParameter is { IsMemberInitializer: false })
            >= constructor.GetParameters().Length;

    /// <summary>
    /// Finds a member's field: itself, the compiler's, or one with a conventional name. A field's SourceName and
    /// Declaration are its own, or those of the auto-property that it backs.
    /// </summary>
    private static FieldInfo? FieldOf(string name, List<FieldInfo> fields) =>
        fields.Find(field => field.SourceName() == name) ?? fields.Find(field => !field.IsPublic
            && (field.SourceName().TrimStart('_').Equals(name, StringComparison.OrdinalIgnoreCase)
                || field.Name.Equals($"m_{name}", StringComparison.OrdinalIgnoreCase)));

    private static bool IsIgnored(FieldInfo field) => field.IsDefined(typeof(NonSerializedAttribute))
        || field.Declaration() is PropertyInfo { GetMethod.IsPublic: true } // the program's resolver has removed it
        || field.Declaration().IsDefined(typeof(JsonIgnoreAttribute)) || field.IsHashCode();

    // Describes a field as a member. The "#" keeps its JSON name apart from properties and constructor parameters.
    public static MemberShape Describe(FieldInfo field, MemberKind kind) =>
        new(field.SourceName(), $"#{field.SourceName()}", field.FieldType, kind, field.GetValue)
        {
            Field = field,
            Set = field.SetValue,
            IsPrivate = field.Declaration() is FieldInfo { IsPublic: false }
                or PropertyInfo { GetMethod.IsPublic: false },
            IsAssignable = !field.IsInitOnly,
        };

    private string? FindFault(Type type, Func<MemberShape, bool> follows) => ReachableFrom(type, follows)
        .Where(part => part.Shape.Fault is not null)
        .Select(part => $"{part.Path} cannot be read back, because {part.Shape.Type.DisplayName()} {part.Shape.Fault}")
        .FirstOrDefault();

    /// <summary>The outlines of a type and of all that its elements, subtypes and chosen members lead to.</summary>
    private IEnumerable<(TypeShape Shape, string Path)> ReachableFrom(Type start, Func<MemberShape, bool> follows)
    {
        HashSet<Type> seen = [];
        Queue<(Type, string)> open = new([(start, start.DisplayName())]);
        while (open.TryDequeue(out (Type Type, string Path) next))
        {
            TypeShape shape = Outline(next.Type);
            if (!seen.Add(shape.Type))
                continue;

            yield return (shape, next.Path);
            if (shape.IsCollection)
                open.Enqueue((shape.Json!.ElementType!, $"{next.Path}[]"));

            foreach (JsonDerivedType derived in shape.Json?.PolymorphismOptions?.DerivedTypes ?? [])
                open.Enqueue((derived.DerivedType, next.Path));

            foreach (MemberShape member in shape.Members.Where(follows))
                open.Enqueue((member.Type, $"{next.Path}.{member.Name}"));
        }
    }

    private TypeShape Outline(Type type) =>
        _outlines.GetOrAdd(Nullable.GetUnderlyingType(type) ?? type, static (key, self) => self.Analyze(key), this);

    private TypeShape Analyze(Type type)
    {
        try
        {
            JsonTypeInfo? json = options.TypeInfoResolver!.GetTypeInfo(type, options);
            TypeShape shape = new(type, json);
            return json?.Kind switch
            {
                null => Opaque(shape, "has no JSON metadata. Add [JsonSerializable] for it to the context."),
                JsonTypeInfoKind.None => IsSupported(json) ? shape : shape with { Fault = Unsupported },
                JsonTypeInfoKind.Object when type.IsIn("System") && !type.IsTuple() && !IsPlainStruct(json) =>
                    Opaque(shape, Unsupported),
                JsonTypeInfoKind.Object => AnalyzeObject(shape, json),
                _ => AnalyzeCollection(shape, type, json),
            };
        }
        catch (Exception exception) when (
            exception is InvalidOperationException or NotSupportedException or ArgumentException)
        {
            return Opaque(new TypeShape(type, null), $"is refused by System.Text.Json: {exception.Message}");
        }

        static bool IsPlainStruct(JsonTypeInfo json) =>
            json.Type.IsValueType && json.Properties.Any(property => property.Set is not null);

        // The outline of a type that cannot be read back: it counts as mutable, and none of its fields is stored.
        static TypeShape Opaque(TypeShape shape, string fault) => shape with
        {
            Fault = fault,
            HasAssignableMember = true,
            Members = [.. shape.Type.AllFields().Where(field => !field.IsInfrastructure())
                .Select(field => Describe(field, MemberKind.Unstored) with { IsPrivate = false })],
        };
    }

    private TypeShape AnalyzeCollection(TypeShape shape, Type type, JsonTypeInfo json) => shape with
    {
        // JSON has no place for the members of a class that derives from a collection.
        Members = [.. type.AllFields()
            .Where(field => !field.DeclaringType!.IsIn("System")
                && !field.Declaration().IsDefined(typeof(JsonIgnoreAttribute)))
            .Select(field => Describe(field, MemberKind.Unstored)).Where(member => !member.IsPrivate)],
        Fault = !IsSupported(json) ? Unsupported : FaultOfKeys(json),
    };

    private string? FaultOfKeys(JsonTypeInfo json) =>
        json.KeyType is { } key && Outline(key).Json?.Kind is not (null or JsonTypeInfoKind.None)
            ? "has keys that are not text in JSON. Use strings, numbers, enums or Guids as keys."
            : null;

    /// <summary>Reads an empty value, which is the only way to learn whether a built-in converter can read.</summary>
    private bool IsSupported(JsonTypeInfo json)
    {
        if (json.Type.IsScalar() || json.CreateObject is not null
            || !json.Converter.GetType().IsIn("System.Text.Json"))
        {
            return true;
        }

        try
        {
            JsonSerializer.Deserialize(
                json.Kind == JsonTypeInfoKind.Dictionary ? "{}" : "[]", options.GetTypeInfo(json.Type));
            return true;
        }
        catch (Exception exception) when (exception is JsonException or NotSupportedException)
        {
            return exception is JsonException; // the converter reads, and has only rejected this input
        }
    }

    private TypeShape AnalyzeObject(TypeShape shape, JsonTypeInfo json)
    {
        Type type = shape.Type;
        List<FieldInfo> fields = [.. type.AllFields()];

        // The fields that no JSON property claims are added to the JSON. Two sorts are omitted instead: infrastructure
        // (locks, callbacks, loggers), and the ignored ones, which are taken for caches.
        List<FieldInfo> unclaimed = [.. fields.Where(field => !field.IsInfrastructure())];
        bool hasConstructor = HasJsonConstructor(json);
        List<FieldInfo> ignored = [];
        List<MemberShape> members = [];
        foreach (JsonPropertyInfo property in json.Properties)
        {
            MemberInfo? declaration = property.AttributeProvider as MemberInfo;
            FieldInfo? field = FieldOf(declaration?.Name ?? property.Name, fields);

            // A property with [JsonIgnore] stays in json.Properties, but its Get is null. For an auto-property, the
            // backing field is ignored with it, below. For "[JsonIgnore] Items => _items", the names differ, and _items
            // stays unclaimed.
            if (property.Get is null && field is not null && field.SourceName() != declaration?.Name)
                continue; // ignoring a getter does not make the field behind it a cache

            MemberShape? member = DescribeProperty(json, property, field, hasConstructor);
            if (property.Get is null && field is not null && !field.IsInfrastructure())
                ignored.Add(field);

            // The property claims its field, unless it is computed: for "Items => _items", _items stays unclaimed.
            if (member?.IsComputed != true)
                unclaimed.RemoveAll(other => other == field || other.SourceName() == declaration?.Name);

            // The program's own converter decides what a member consists of.
            if (member is not null && !(member.Kind == MemberKind.Stored && property.CustomConverter is not null))
                members.Add(member);
        }

        ignored.AddRange(unclaimed.Where(IsIgnored));
        unclaimed.RemoveAll(IsIgnored);
        FieldInfo[] omitted = [.. ignored, .. fields.Where(field => field.IsInfrastructure())];

        // Drop a view whose field is ignored, or belongs to another property.
        members.RemoveAll(
            member => member is { Kind: MemberKind.View, Field: { } field } && !unclaimed.Contains(field));
        foreach (MemberShape added in unclaimed.Select(field => Describe(field, MemberKind.Added)))
        {
            // If the name is taken, as by a private field of a base class, qualify it with the declaring class.
            members.Add(members.Exists(other => other.JsonName == added.JsonName)
                ? added with { JsonName = $"#{added.Field!.DeclaringType!.Name}.{added.Name}" } : added);
        }

        Func<object>? create = hasConstructor || type.IsAbstract || !usesPrivateFields ? null
            : FallbackFactory(type, fields, omitted);
        return shape with
        {
            Members = [.. members],
            Create = create,
            HasIgnoredMember = ignored.Count > 0,
            OmittedFields = omitted,
            HasAssignableMember = members.Exists(member => member.IsAssignable),
            Fault = hasConstructor || create is not null || json.PolymorphismOptions is not null ? null
                : FaultOfCreation(type),
        };
    }

    // Uses the constructor without parameters, or else an uninitialized object (Zero). No initializer runs for the
    // latter, so every field has to come from the JSON.
    private static Func<object>? FallbackFactory(Type type, List<FieldInfo> fields, FieldInfo[] omitted) =>
        type.DefaultConstructor() is { } constructor ? () => constructor.Invoke(null)
        : omitted.Length > 0 || fields.Exists(field => field.FieldType == typeof(object)) ? null
        : type.Zero;

    private static string FaultOfCreation(Type type) =>
        type.IsAbstract ? "is abstract. Give it a [JsonDerivedType] with a name for each derived type."
        : "has no usable constructor. Add one without parameters, or name each parameter like its property.";

    /// <returns>Null for a property that is ignored, or holds no data of its own.</returns>
    private MemberShape? DescribeProperty(
        JsonTypeInfo owner, JsonPropertyInfo property, FieldInfo? field, bool hasConstructor)
    {
        if (property.Get is not { } get)
            return null;

        MemberInfo? declaration = property.AttributeProvider as MemberInfo;
        string name = declaration?.Name ?? property.Name;
        // An auto-property owns its backing field, and a field owns itself. "Id => _id" owns _id if both have the same
        // type and the JSON constructor has a parameter for Id, which presumably fills that field.
        bool ownsField = field?.SourceName() == name || (hasConstructor && field?.FieldType == property.PropertyType
            && property is { AssociatedParameter: not null, Set: null });

        // An owned field is set directly, which also serves a get-only property. Both branches prefer reflection to
        // property.Set, because the source generator's setter of an init-only property throws.
        Action<object, object?>? set = ownsField && usesPrivateFields ? field!.SetValue
            : SetterOf(declaration, property);
        bool isPopulated = IsPopulated(owner, property);

        // System.Text.Json reads a member through a constructor parameter, through a setter, or by populating it.
        bool isReadByJson = property.AssociatedParameter is not null ? hasConstructor
            : (property.Set is not null || isPopulated) && MayJsonAssign(owner, property);
        // Of the other members, skip those without data: the field is infrastructure, or there is neither a field nor a
        // setter, as in "Sum => A + B". Native AOT keeps the latter, because it may have a field that cannot be seen.
        if (!isReadByJson && (field?.IsInfrastructure() ?? (set is null && usesPrivateFields)))
            return null;

        MemberKind kind = isReadByJson ? MemberKind.Stored : set is not null ? MemberKind.Restored : MemberKind.View;
        return new MemberShape(name, property.Name, property.PropertyType, kind, get)
        {
            Field = usesPrivateFields ? field : null,
            Set = set,
            // A computed getter has a body of its own. Under Native AOT, a get-only auto-property is a View too.
            IsComputed = kind == MemberKind.View && !ownsField
                && (declaration as PropertyInfo)?.GetMethod?.IsDefined(typeof(CompilerGeneratedAttribute)) != true,
            IsAssignable = declaration?.IsAssignable() ?? true,
        };
    }

    // A public field that the program's own options leave out counts as Restored instead of Stored, unless it is a
    // scalar or belongs to a tuple. Refine can then still leave it out if its type has a fault.
    private bool MayJsonAssign(JsonTypeInfo owner, JsonPropertyInfo property) =>
        !IsNewField(property) || owner.Type.IsTuple() || property.PropertyType.IsScalar();

    private bool IsPopulated(JsonTypeInfo owner, JsonPropertyInfo property) =>
        !property.PropertyType.IsScalar() && (property.ObjectCreationHandling
            ?? owner.PreferredPropertyObjectCreationHandling ?? options.PreferredObjectCreationHandling)
            == JsonObjectCreationHandling.Populate;

    private static Action<object, object?>? SetterOf(MemberInfo? declaration, JsonPropertyInfo property) =>
        declaration is PropertyInfo { SetMethod: not null } settable ? settable.SetValue
        : declaration is FieldInfo visible ? visible.SetValue : property.Set;

    /// <summary>Whether a member is a public field that the program's own options leave out.</summary>
    public bool IsNewField(JsonPropertyInfo property) => !hadFields
        && property.AttributeProvider is FieldInfo { IsPublic: true } field
        && !field.IsDefined(typeof(JsonIncludeAttribute));

    private TypeShape Refine(TypeShape outline)
    {
        List<MemberShape> members = [.. outline.Members.Select(member => member with { Kind = KindOf(member) })];

        // A cache that is not stored comes back empty, so a private field that describes it, such as _cachedCount, must
        // not be restored either. Any Added field may be one, so they become Unstored if the class seems to have a
        // cache: one guessed from names and types (hasCache), or an ignored field. A field that is named like a cache
        // and cannot be stored is also removed, so that its loss is not reported.
        bool hasCache = members.RemoveAll(IsUnstorableCache) > 0 || members.Exists(MayBeOmittedCache);
        if (hasCache || outline.HasIgnoredMember)
        {
            // A flag such as _isDirty suggests that the class rebuilds its indexes. So neither the flag nor an Index
            // has to match after a restore, except a queue or stack, which may hold pending work.
            bool hasFlag = members.RemoveAll(IsValidityFlag) > 0;
            if (hasFlag)
                members.RemoveAll(member => member.Kind == MemberKind.Index && !IsQueue(member)); // it may be stale

            // Nullable data, such as a private list, is an exception: if it were Unstored and came back as null,
            // ValueComparison could take it for a cache and miss its loss. It stays Added if the ignored fields are the
            // sole sign of a cache: none was guessed, and there is no flag, nor an omitted bool that might be one.
            bool storesNullable = !hasCache && !hasFlag
                && !outline.OmittedFields.Any(field => field.FieldType == typeof(bool));
            members = members.ConvertAll(member => member.Kind == MemberKind.Added
                && !(storesNullable && IsNullableData(member)) ? member with { Kind = MemberKind.Unstored } : member);
        }

        // Fields come first, because getters may depend on them.
        return outline with
        {
            Members = [.. members.OrderBy(member => (member.Kind != MemberKind.Added, member.IsComputed))],
        };

        MemberKind KindOf(MemberShape member) => member.Kind switch
        {
            MemberKind.Stored or MemberKind.Unstored => member.Kind,
            MemberKind.Added when SharesObjects(member.Type) => MemberKind.Index,
            MemberKind.Added when !usesPrivateFields || RefusesUnknownMembers(outline) => MemberKind.Unstored,
            _ => member.Type == typeof(object) || FaultOf(member) is not null ? MemberKind.Unstored : member.Kind,
        };
    }

    private bool RefusesUnknownMembers(TypeShape outline) =>
        (outline.Json!.UnmappedMemberHandling
            ?? options.UnmappedMemberHandling) == JsonUnmappedMemberHandling.Disallow;

    private bool IsUnstorableCache(MemberShape member) => IsNamedLikeCache(member)
        && ReachableFrom(member.Type, IsPublicData)
            .Any(part => part.Shape.Fault is not null || part.Shape.Type == typeof(object));

    /// <summary>
    /// Whether a type leads to a mutable class that the root's public data also leads to. A field of that type may
    /// refer to the same objects, and JSON would restore them as copies.
    /// </summary>
    private bool SharesObjects(Type type) => ReachableFrom(type, IsPublicData).Select(part => part.Shape.Type)
        .Concat(type.GenericTypeArguments)
        .Intersect(ReachableFrom(root, IsPublicData).Select(part => part.Shape.Type))
        .Any(shared => !shared.IsValueType && Outline(shared).Json?.Kind == JsonTypeInfoKind.Object
            && !IsImmutable(shared));
}
