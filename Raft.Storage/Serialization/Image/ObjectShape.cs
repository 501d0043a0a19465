using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Serialization;

/// <summary>A field that the serializer stores.</summary>
internal sealed class Slot(ShapeCatalog catalog, ObjectShape holder, int index, FieldInfo info, string storedName)
    : Place(catalog, info.FieldType, $".{info.SourceName()}", catalog.ConverterOf(info))
{
    private bool? _isLazyCache;

    public FieldInfo Field { get; } = info;

    public string StoredName { get; } = storedName;

    public byte[] Utf8Name { get; } = Encoding.UTF8.GetBytes(storedName);

    public JsonEncodedText JsonName { get; } = JsonEncodedText.Encode(storedName, ImageWriter.Encoder);

    /// <summary>Whether it is one of the <see cref="AddedFields"/>, and so is stored only if it is set.</summary>
    public bool IsAddedByRuntime { get; } = AddedFields.Contains(info);

    /// <summary>Whether it holds a hash code or is one of the <see cref="LazyCaches"/>, and so is no input.</summary>
    public bool IsDerived => Field == holder.StoredHashCode || (_isLazyCache ??= LazyCaches.Contains(this));

    /// <summary>Whether the field's initializer creates a collection with another comparer than the default.</summary>
    public bool HasInitialComparer => Initial is { HasComparer: true };

    // What the field's initializer creates.
    private InitialValue? Initial => holder.InitialValues[index];

    /// <summary>
    /// Whether a collection of the given shape, stored without a comparer, would behave differently from the one that
    /// the field's initializer creates. For a class that takes a comparer, that is so if the initializer creates the
    /// same class with a custom one. For other classes, see LosesGrowth.
    /// </summary>
    public bool DiffersFromInitializer(Shape shape) => shape is CollectionShape { Comparer: not null }
        ? Initial is { HasComparer: true } initial && initial.Kind == shape
        : LosesGrowth(shape);

    // For example, an array was stored in an IList field whose initializer creates a List.
    private bool LosesGrowth(Shape shape) => shape != Shape && (shape is ArrayShape || shape.Type.IsGenerated())
        && (Type.Is(typeof(IList<>)) || Type.Is(typeof(ICollection<>))) && Initial?.Kind is MutableCollectionShape;
}

/// <summary>
/// Decides which fields of a class or struct are serialized, and under which names. The fields of base classes come
/// first.
/// </summary>
/// <remarks>
/// A field is either a slot, or omitted: it is then not stored, and gets its initial value in a restore. Omitted are:
/// <list type="bullet">
/// <item>fields whose type holds no data (IsLeftOut, IsProcessTool);</item>
/// <item>fields that the program has marked (IsIgnored);</item>
/// <item>cached hash codes, which are valid in only one process.</item>
/// </list>
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2072", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal sealed class ObjectShape : Shape
{
    /// <summary>In place of a slot's index: the field is now ignored or a hash cache, so its data is dropped.</summary>
    public const int Dropped = -1;

    private static readonly Type[] Locks =
    [
        typeof(Lock), typeof(SpinLock), typeof(SemaphoreSlim), typeof(ReaderWriterLockSlim), typeof(ReaderWriterLock),
        typeof(ManualResetEventSlim), typeof(WaitHandle),
    ];

    // These measure or control the work of one process. They are listed by name, so that trimming can remove the unused
    // types.
    private static readonly HashSet<string> ProcessTools =
    [
        "System.Diagnostics.Stopwatch", "System.Diagnostics.ActivitySource", "System.Diagnostics.Metrics.Meter",
        "System.Diagnostics.Metrics.Instrument", "System.Threading.Timer", "System.Threading.ITimer",
        "System.Threading.PeriodicTimer", "System.Timers.Timer", "System.Threading.Thread",
        "System.Threading.CancellationTokenSource", "System.Threading.CancellationToken",
        "System.Threading.CancellationTokenRegistration", "System.Threading.Tasks.TaskCompletionSource",
        "System.Threading.Tasks.TaskCompletionSource`1",
    ];

    private readonly ShapeCatalog _catalog;
    private readonly Dictionary<string, int> _indexes = []; // by name: an index into Slots, or Dropped
    private readonly Lazy<PackageClass?> _package;
    private bool? _needsConstructor;

    public ObjectShape(ShapeCatalog catalog, Type type, CollectionShape? collection)
        : base(type)
    {
        (_catalog, Collection) = (catalog, collection);

        Type[] levels = [.. type.SelfAndBases().TakeWhile(level => level != collection?.Type).Reverse()];
        StoredInData = [.. levels.SelectMany(TypeFacts.OwnFields).Where(AddedFields.IsStoredInData)];
        FieldInfo[] all = [.. levels.SelectMany(TypeFacts.OwnFields).Where(IsRelevant).Except(StoredInData)];

        // A shape for copying values within the process omits nothing, because a copy can share such fields.
        bool isCopy = catalog.Purpose == ImagePurpose.Copy;
        FieldInfo[] ignored = [.. all.Where(IsIgnored)];
        FieldInfo[] omitted = isCopy ? [] : DatalessOrIgnored(all, ignored);
        FieldInfo[] hashes = isCopy ? [] : Serialization.HashCaches.Find(type, all.Except(ignored));
        FieldInfo? storedHash = Array.Find(hashes, one => !Serialization.HashCaches.IsHidden(type, one));

        // Cached hash codes are omitted only if all are read only for hashing and equality. If other code reads one of
        // them (storedHash), they are all stored, with a warning.
        HashCaches = storedHash is null ? hashes : [];
        omitted = [.. omitted, .. HashCaches];
        Warning = HashWarning(type, storedHash);
        FieldInfo[] stored = [.. all.Except(omitted)];
        Slots = [.. stored.Select((one, i) => new Slot(catalog, this, i, one, UniqueName(one, stored)))];
        IndexNames(levels);

        // The framework's classes have no initializers for their omitted fields.
        Omitted = Array.FindAll(omitted, one => !one.DeclaringType!.IsFramework());
        Functions = Array.FindAll(Omitted, DelegateCheck.MayHoldFunction);
        if (Functions.Length > 0)
            catalog.HasFunctions = true;

        HasEvents = Array.Exists(omitted, one => one.FieldType.IsAssignableTo(typeof(Delegate)));
        Callbacks = isCopy ? null : Callbacks.Of(type, catalog);
        StoredHashCode = storedHash;

        SkipsUnknownMembers = MostDerivedHandling(levels)?.UnmappedMemberHandling == JsonUnmappedMemberHandling.Skip;
        _package = new(() => isCopy ? null : PackageClass.Of(this, catalog), LazyThreadSafetyMode.PublicationOnly);
        IsMutable = !type.IsValueType && (collection is not null || Array.Exists(stored, one => !one.IsInitOnly));
    }

    public Slot[] Slots { get; }

    public CollectionShape? Collection { get; }

    /// <summary>The <see cref="AddedFields"/> of an exception.</summary>
    public FieldInfo[] StoredInData { get; }

    /// <summary>The omitted fields, except those that the framework declares.</summary>
    public FieldInfo[] Omitted { get; }

    /// <summary>The omitted fields that a <see cref="DelegateCheck"/> compares.</summary>
    public FieldInfo[] Functions { get; }

    public FieldInfo[] HashCaches { get; }

    /// <summary>A warning about a stored field that may hold a hash code.</summary>
    public string? Warning { get; }

    /// <summary>Whether an omitted field is an event or another delegate.</summary>
    public bool HasEvents { get; }

    public Callbacks? Callbacks { get; }

    /// <summary>A field that seems to hold a hash code, but is stored because other code reads it.</summary>
    public FieldInfo? StoredHashCode { get; }

    /// <summary>Whether the program lets a reader drop data that the type has no member for.</summary>
    public bool SkipsUnknownMembers { get; }

    /// <summary>Null unless a third-party package declares private fields of the type.</summary>
    public PackageClass? Package => _package.Value;

    /// <summary>
    /// For each slot, its value in a new object. An element may be null if that value is zero or unknown.
    /// </summary>
    public InitialValue?[] InitialValues => field ??= InitialValue.Of(this, _catalog);

    public override bool IsMutable { get; }

    /// <summary>Whether a restore must run a constructor, to set omitted fields or subscribe to events again.</summary>
    public bool NeedsConstructor => _needsConstructor ??= Omitted.Length > 0 || MaySubscribeToMember;

    public override IEnumerable<Place> Places => Slots.Concat(Collection?.Places ?? []);

    /// <summary>Runs the type's constructors, which give the omitted fields their initial values.</summary>
    public Initializers Initializers => field ??= new Initializers(_catalog, this);

    // If a readonly field holds an object with events, the constructor may subscribe to them, as in "_cart.Changed +=
    // OnChanged". Such a subscription is not stored.
    private bool MaySubscribeToMember => !Type.IsFramework()
        && Array.Exists(Slots, slot => slot is { Field.IsInitOnly: true, Shape: ObjectShape { HasEvents: true } });

    /// <summary>For each slot, the property that is named like its field, if any.</summary>
    private PropertyInfo?[] HandWrittenProperties => field ??= Array.ConvertAll(Slots, slot => Array.Find(
        slot.Field.DeclaringType!.GetProperties(TypeFacts.Declared), one => AreAlike(one.Name, slot.Field.Name)));

    /// <summary>The closed list of types without data: locks, delegates, loggers, and collections of them.</summary>
    public static bool IsLeftOut(Type type) => IsLock(type) || type.IsAssignableTo(typeof(Delegate))
        || type.IsAssignableTo(typeof(ILogger)) || type.IsAssignableTo(typeof(ILoggerFactory))
        || HasLeftOutElements(type);

    // The last type argument is a list's element, or a dictionary's value.
    private static bool HasLeftOutElements(Type type) =>
        type.IsArray ? IsLeftOut(type.GetElementType()!)
        : type.IsFramework() && type.IsAssignableTo(typeof(System.Collections.IEnumerable))
            && type.GenericTypeArguments is [.., { } element] && IsLeftOut(element);

    public static bool IsLock(Type type) => Array.Exists(Locks, type.IsAssignableTo);

    public static bool IsIgnored(FieldInfo field) =>
        (!field.IsPublic && field.IsDefined(typeof(NonSerializedAttribute)))
        || field.Attribute<JsonIgnoreAttribute>()?.Condition == JsonIgnoreCondition.Always;

    public object CreateUninitialized() => RuntimeHelpers.GetUninitializedObject(Type);

    public bool TryFind(string name, out int index) => _indexes.TryGetValue(name, out index);

    /// <summary>
    /// For a stored name that TryFind does not know: finds the slot that spells it in another convention, as when the
    /// property Total has become the field _total. Null unless the match is unique.
    /// </summary>
    public Slot? FindRespelled(string name) =>
        Array.FindAll(Slots, one => AreAlike(one.StoredName, name)) is [{ } only] ? only : FindByDeclaredName(name);

    // Compares with the names of the field and of its hand-written property, which may differ from the stored name.
    private Slot? FindByDeclaredName(string name) =>
        Slots.Where((one, i) => IsDeclaredAs(one, i, name)).ToArray() is [{ } only] ? only : null;

    private bool IsDeclaredAs(Slot slot, int index, string name) => AreAlike(slot.Field.SourceName(), name)
        || (HandWrittenProperties[index] is { } property && AreAlike(NameOf(property), name));

    /// <summary>
    /// Handles an automatic property with a converter that has since been given an explicit field. Data under the
    /// property's name was written by that converter, which is returned. Null in any other case.
    /// </summary>
    public Shape? FindFormerConverter(Slot slot, string name) =>
        HandWrittenProperties[Array.IndexOf(Slots, slot)] is { } property
        && property.PropertyType == slot.Field.FieldType && name != slot.StoredName && name == NameOf(property)
            ? _catalog.ConverterOf(property.PropertyType, property.GetCustomAttribute<JsonConverterAttribute>()) : null;

    private FieldInfo[] DatalessOrIgnored(FieldInfo[] all, FieldInfo[] ignored) =>
        [.. all.Where(one => IsLeftOut(one.FieldType) || IsProcessTool(one.FieldType))
            .Union(ignored.Except(StoredDespiteIgnore(all, ignored)))];

    private static JsonUnmappedMemberHandlingAttribute? MostDerivedHandling(Type[] levels) =>
        levels.Select(level => level.GetCustomAttribute<JsonUnmappedMemberHandlingAttribute>())
            .LastOrDefault(declared => declared is not null);

    private static string? HashWarning(Type type, FieldInfo? storedHash) => storedHash is null ? null
        : $"{type.DisplayName()}.{storedHash.SourceName()} is stored as it is. If it holds a hash code, that is "
            + "valid in one process only: mark it [JsonIgnore], and compute it on demand or in OnDeserialized.";

    // Ignores case, the prefix "m_", underscores at either end, and the "@" that F# appends to its fields.
    private static bool AreAlike(string one, string other)
    {
        return Stem(one).Equals(Stem(other), StringComparison.OrdinalIgnoreCase);

        static ReadOnlySpan<char> Stem(ReadOnlySpan<char> name) => name[(name is ['m', '_', ..] ? 2 : 0)..].Trim("_@");
    }

    private static string NameOf(PropertyInfo property) =>
        property.GetCustomAttribute<JsonPropertyNameAttribute>()?.Name ?? property.Name;

    // A Task<T> holds a value, and so does not count as a process tool.
    private static bool IsProcessTool(Type type) => type == typeof(Task) || (type.IsFramework()
        && (Nullable.GetUnderlyingType(type) ?? type).SelfAndBases()
            .Any(level => ProcessTools.Contains(level.Definition().FullName ?? "")));

    // The fields of an exception that are not listed here describe the stack of one process.
    private static bool IsRelevant(FieldInfo field) => field.DeclaringType == typeof(Exception)
        ? field.Name is "_message" or "_innerException" or "_data" or "_helpURL" or "_source" or "_HResult"
        : IsRelevantOutsideException(field);

    // The two excluded fields of collections serve only enumerators and the BinaryFormatter.
    private static bool IsRelevantOutsideException(FieldInfo field) =>
        !(field.Name == "version" && field.DeclaringType!.Is(typeof(LinkedList<>)))
        && !(field.FieldType == typeof(SerializationInfo) && field.DeclaringType!.IsFramework());

    // Release 0.4.0 stored a private field as "#name", so a program that has renamed such a field may declare
    // [JsonPropertyName("#oldName")]. This format has no such prefix.
    private static string NameOf(FieldInfo field) =>
        field.Attribute<JsonPropertyNameAttribute>()?.Name.TrimStart('#') ?? field.SourceName();

    private static string QualifiedName(FieldInfo field) => $"{field.DeclaringType!.Name}.{NameOf(field)}";

    // The first of "name", "Class.name" and "Namespace.Class.field" that no other field shares. A leading '$' is
    // reserved for metadata.
    private static string UniqueName(FieldInfo field, FieldInfo[] fields) =>
        NameOf(field) is var name && !name.StartsWith('$') && fields.Count(other => NameOf(other) == name) == 1 ? name
        : UniqueQualifiedName(field, fields);

    private static string UniqueQualifiedName(FieldInfo field, FieldInfo[] fields) =>
        fields.Count(other => QualifiedName(other) == QualifiedName(field)) == 1 ? QualifiedName(field)
        : $"{field.DeclaringType}.{field.Name}";

    /// <summary>
    /// Finds ignored fields that must be stored anyway. A class may ignore a field _date, and let System.Text.Json
    /// restore it through a property DateText. This serializer calls no setter, and would lose the date. So if such a
    /// property reads only ignored fields, they are stored.
    /// </summary>
    private IEnumerable<FieldInfo> StoredDespiteIgnore(FieldInfo[] all, FieldInfo[] ignored)
    {
        foreach (PropertyInfo property in ignored.Length == 0 ? [] : Type.GetProperties(TypeFacts.Instance))
        {
            // Only a hand-written property that System.Text.Json would both write and set counts.
            if (property is not { GetMethod: { } getter, SetMethod: { } setter } || getter.GetParameters().Length > 0
                || !(setter.IsPublic || property.IsDefined(typeof(JsonIncludeAttribute)))
                || property.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition == JsonIgnoreCondition.Always
                || Array.Exists(all, one => one.SourceName() == property.Name))
            {
                continue;
            }

            // The sources are the fields that the getter's IL uses. A Native AOT program has no IL, so all ignored
            // fields and the hand-written fields of the property's type are assumed to be sources.
            FieldInfo[] sources = MethodBodies.FieldsUsedBy(getter) is { } used
                ? [.. all.Where(one => used.Any(one.HasSameMetadataDefinitionAs))]
                : [.. ignored.Union(all.Where(one => one.FieldType == property.PropertyType && !one.IsGenerated()))];
            foreach (FieldInfo source in sources.All(ignored.Contains) ? sources : [])
                yield return source;
        }
    }

    // Maps each name under which a field may have been stored. The names that this build writes take precedence.
    private void IndexNames(Type[] levels)
    {
        foreach ((int index, Slot slot) in Slots.Index())
            _indexes[slot.StoredName] = index;

        foreach ((int index, Slot slot) in Slots.Index())
        {
            _indexes.TryAdd(QualifiedName(slot.Field), index);
            if (Slots.Count(other => other.Field.SourceName() == slot.Field.SourceName()) == 1)
                _indexes.TryAdd(slot.Field.SourceName(), index);
        }

        // An earlier build may have stored these fields. Their data is dropped, instead of being refused as unknown.
        foreach (FieldInfo removed in levels
            .SelectMany(level => level.GetFields(TypeFacts.Declared | BindingFlags.Static)).Where(IsIgnored)
            .Concat(HashCaches))
        {
            _indexes.TryAdd(NameOf(removed), Dropped);
            _indexes.TryAdd(QualifiedName(removed), Dropped);
        }
    }
}
