using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Implements the JSON of release 0.4.0. It extends the application's JSON options to restore what System.Text.Json
/// drops: fields, get-only properties, comparers and the order of stacks. It only adds members to the JSON, so it also
/// reads what the unchanged options wrote.
/// </summary>
/// <remarks>
/// A type's "shape" lists its members, and each member's Kind says who restores it:
/// <code>
/// Stored            System.Text.Json
/// Restored          this class: a get-only property, a private setter or a public field
/// Added             this class: a private field, which it adds to the JSON as "#name"
/// View              this class, through a getter, unless the JSON has the field behind that getter
/// Index, Unstored   nobody; an Index is a private field that may share mutable objects with public members
/// </code>
/// While an object is read, the values for this class wait in "slots". Complete assigns them last, and only if they
/// differ. So a lookup table that the type's constructor or callback has rebuilt is not replaced by one that refers to
/// copies. A CollectionKind is unrelated to a member's Kind: it is the class and comparer of a collection.
/// </remarks>
internal sealed class JsonContract
{
    // The members of the objects that this thread is reading, the innermost last.
    [ThreadStatic]
    private static Stack<Slot[]>? _reading;

    private readonly TypeShapes _shapes;
    private readonly bool _isStrict; // whether data that this build has no member for is refused

    // The JSON has no comparers, so they are learned from the state machine's initial state. These are the kinds of its
    // sets and dictionaries, by the member that holds them.
    private readonly Dictionary<(Type Owner, string Member), CollectionKind?> _initialKinds = [];
    private readonly CollectionKind? _rootKind;
    private readonly ConcurrentDictionary<Type, object?> _prototypes = new(); // new objects, for IsSharedDefault

    public JsonContract(TypeShapes shapes, object? initial, bool isStrict)
    {
        (_shapes, _isStrict) = (shapes, isStrict);
        _rootKind = CollectionAccess.KindOf(initial);
        LearnCollectionKinds(initial, new HashSet<object>(ReferenceEqualityComparer.Instance));
        Options = new JsonSerializerOptions(shapes.Options)
        {
            TypeInfoResolver = shapes.Options.TypeInfoResolver!.WithAddedModifier(Modify),
        };
        Options.MakeReadOnly();
    }

    public JsonSerializerOptions Options { get; }

    public object? Read(Stream source, Type type)
    {
        int depth = (_reading ??= []).Count;
        try
        {
            return AdjustCollection(JsonSerializer.Deserialize(source, Options.GetTypeInfo(type)), _rootKind);
        }
        finally
        {
            // A failed read leaves the slots of its unfinished objects behind.
            while (_reading.Count > depth)
                _reading.Pop();
        }
    }

    /// <summary>Gives a collection that has just been read its kind, or an immutable stack its order.</summary>
    private static object? AdjustCollection(object? value, CollectionKind? kind) =>
        value is not IEnumerable items ? value
        : value.GetType().Is(typeof(ImmutableStack<>)) ? CollectionAccess.Reverse(value)
        : ConvertIfKindIsKnown(value, items, kind);

    private static object? ConvertIfKindIsKnown(object value, IEnumerable items, CollectionKind? kind) =>
        kind is null ? value : CollectionAccess.Convert(items, kind);

    // Whether AdjustCollection may have to replace the member's value. An interface may hide any class of collection.
    private static bool MayNeedAdjusting(MemberShape member) => member.Set is not null
        && member.Type.IsAssignableTo(typeof(IEnumerable))
        && (CollectionAccess.Of(member.Type).HasComparer || member.Type.Is(typeof(ImmutableStack<>))
            || member.Type.IsInterface);

    // Whether Complete has work to do for the member, which then gets a slot.
    private static bool NeedsCompletion(MemberShape member) => member.Kind == MemberKind.Stored
        ? MayNeedAdjusting(member) : member.Kind is not (MemberKind.Unstored or MemberKind.Index);

    // An ImmutableArray has the hash code of its array, or 0 if it has none.
    private static bool IsDefaultImmutableArray(Type type, object value) =>
        type.Is(typeof(ImmutableArray<>)) && value.GetHashCode() == 0;

    private static bool IsAnythingButEmptyCollection(object? value) =>
        (value as IEnumerable)?.Cast<object>().Any() != false;

    private static bool HasComparableKeys(JsonTypeInfo json) =>
        (json.KeyType ?? json.ElementType!).IsAssignableTo(typeof(IComparable));

    private static bool IsStoredAsProperty(FieldInfo field, TypeShape shape) => shape.Members.Any(
        member => member.Field == field && member.Kind is MemberKind.Stored or MemberKind.Restored);

    /// <summary>Reads a member of an object that may be incomplete. Returns null if its getter throws.</summary>
    private static object? Peek(MemberShape member, object owner)
    {
        try
        {
            // Prefer the field, because a getter might cache what it computes from the incomplete object.
            return member is { Kind: not MemberKind.View, Field: { } field }
                && field.FieldType.IsAssignableTo(member.Type) ? field.GetValue(owner) : member.Get(owner);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null;
        }
    }

    private static JsonPropertyInfo AddProperty(JsonTypeInfo json, MemberShape member)
    {
        JsonPropertyInfoValues<object> values = new()
        {
            IsProperty = true,
            IsPublic = true,
            DeclaringType = json.Type,
            PropertyName = member.JsonName,
            JsonPropertyName = member.JsonName,
            Getter = member.Get,
            Converter = new FieldConverter(member.Type),
            IgnoreCondition = JsonIgnoreCondition.Never,
        };
        JsonPropertyInfo property = JsonMetadataServices.CreatePropertyInfo(json.Options, values);
        json.Properties.Add(property);
        return property;
    }

    private void LearnCollectionKinds(object? value, HashSet<object> seen)
    {
        if (value is null or IEnumerable || !seen.Add(value))
            return;

        foreach (MemberShape member in _shapes.Of(value.GetType()).Members)
        {
            if (member.Kind is MemberKind.Unstored or MemberKind.Index)
                continue;

            object? part = Peek(member, value);
            (Type, string) key = (value.GetType(), member.JsonName);
            if (CollectionAccess.KindOf(part) is not { } kind)
                LearnCollectionKinds(part, seen);
            else if (!_initialKinds.TryAdd(key, kind) && _initialKinds[key] != kind)
                _initialKinds[key] = null; // instances differ, so the member does not determine the comparer
        }
    }

    private void Modify(JsonTypeInfo json)
    {
        if (json.Kind == JsonTypeInfoKind.Object && Nullable.GetUnderlyingType(json.Type) is null)
            ModifyObject(json, _shapes.Of(json.Type));
        else if (json.CreateObject is not null && _shapes.Of(json.Type).IsCollection)
            ModifyCollection(json, CollectionAccess.Of(json.Type));
    }

    private void ModifyCollection(JsonTypeInfo json, CollectionAccess access)
    {
        // A stack is written from the top, and read by pushing.
        if (access.IsStack)
            json.OnDeserialized = (stack => CollectionAccess.Reverse(stack)) + json.OnDeserialized;

        // Keys without an order of their own need the comparer while they are read. The member is unknown here, so the
        // comparer is taken from the initial state, if exactly one member or the root has this class there.
        if (access.IsSorted && !HasComparableKeys(json) && InitialKindsOf(json.Type) is [{ } only])
        {
            Func<object> create = json.CreateObject!;
            json.CreateObject = () => CollectionAccess.Create(only) ?? create();
        }
    }

    private CollectionKind?[] InitialKindsOf(Type type) =>
        _initialKinds.Values.Append(_rootKind).Where(kind => kind?.Type == type).ToArray();

    private void ModifyObject(JsonTypeInfo json, TypeShape shape)
    {
        // Create is set for a type without a constructor that System.Text.Json can use.
        if (shape.Create is not null)
            json.CreateObject = shape.Create;

        // A "new" field is a public one that the application's own options leave out. Remove it again if it cannot be
        // stored, unless it has a converter, belongs to a constructor parameter, or is required.
        foreach (JsonPropertyInfo field in json.Properties.Where(_shapes.IsNewField).ToArray())
        {
            if (field is { CustomConverter: null, AssociatedParameter: null, IsRequired: false }
                && !shape.Members.Any(member => member.JsonName == field.Name && member.Kind != MemberKind.Unstored))
            {
                json.Properties.Remove(field);
            }
        }

        MemberShape[] members = [.. shape.Members.Where(NeedsCompletion)];

        // Refuse unknown properties that hold data, but accept a field's former names. A class with [JsonExtensionData]
        // keeps unknown properties itself.
        if (_isStrict && !json.Type.IsFramework() && !json.Properties.Any(property => property.IsExtensionData))
        {
            members = [.. FormerMembers(json, shape, members), .. members];
            UnknownMembers.RefuseData(json);
        }

        if (members.Length == 0)
            return;

        // While the object is read, these members' values are only collected in slots. Complete assigns them.
        foreach ((int index, MemberShape member) in members.Index().Where(one => one.Item.Kind != MemberKind.Stored))
        {
            JsonPropertyInfo property = member.Kind == MemberKind.Added
                ? AddProperty(json, member) : json.Properties.First(other => other.Name == member.JsonName);
            property.Set = (_, value) => _reading!.Peek()[index].Receive(value);
        }

        // Record the kinds that the initializers have chosen, before the deserializer overwrites those collections.
        bool[] adjusts = Array.ConvertAll(members, MayNeedAdjusting);
        Action<object>? callback = json.OnDeserialized;
        json.OnDeserializing += owner =>
        {
            Slot[] slots = new Slot[members.Length];
            for (int i = 0; i < slots.Length; i++)
                slots[i].CollectionKind = adjusts[i] ? CollectionKindFor(members[i], owner) : null;

            (_reading ??= []).Push(slots);
        };
        json.OnDeserialized = owner => Complete(owner, members, _reading!.Pop(), callback);
    }

    /// <summary>
    /// Returns a member for each other name under which an earlier build may have stored a field: the field was
    /// renamed, or had another Kind there. For the names of ignored fields, it instead adds properties without a setter
    /// to the contract, so that their data is skipped.
    /// </summary>
    [UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
    private static List<MemberShape> FormerMembers(JsonTypeInfo json, TypeShape shape, MemberShape[] members)
    {
        List<MemberShape> former = [];
        HashSet<string> taken = new(
            json.Properties.Select(property => property.Name).Concat(members.Select(member => member.JsonName)),
            json.Options.PropertyNameCaseInsensitive ? StringComparer.OrdinalIgnoreCase : StringComparer.Ordinal);
        IEnumerable<FieldInfo> ignored = json.Type.SelfAndBases()
            .SelectMany(level => level.GetFields(TypeFacts.Declared | BindingFlags.Static))
            .Where(ObjectShape.IsIgnored);
        // The ignored fields come last, so that they take no name that another field can use.
        foreach (FieldInfo field in json.Type.AllFields().Except(ignored).Concat(ignored))
        {
            string? declared = field.Attribute<JsonPropertyNameAttribute>()?.Name.TrimStart('#');
            bool isIgnored = ObjectShape.IsIgnored(field);
            if (!isIgnored && declared is null && IsStoredAsProperty(field, shape))
                continue;

            // An added field is stored as "#name". Each spelling goes to the first field that claims it.
            string name = declared ?? field.SourceName();
            string[] names = [$"#{name}", name, json.Options.PropertyNamingPolicy?.ConvertName(name) ?? name];
            foreach (MemberShape member in names.Where(taken.Add)
                .Select(one => TypeShapes.Describe(field, MemberKind.Added) with { JsonName = one }))
            {
                if (isIgnored)
                    AddProperty(json, member);
                else
                    former.Add(member);
            }
        }

        return former;
    }

    /// <summary>
    /// The kind that a member's collection must get. A custom comparer from the member's initializer comes first, then
    /// the member's kind in the initial state, and last the initializer's kind with the default comparer.
    /// </summary>
    private CollectionKind? CollectionKindFor(MemberShape member, object owner)
    {
        CollectionKind? own = CollectionAccess.KindOf(Peek(member, owner));
        return own is not null && !CollectionAccess.HasDefaultComparer(own)
            ? own : _initialKinds.GetValueOrDefault((owner.GetType(), member.JsonName)) ?? own;
    }

    /// <summary>
    /// Finishes an object that has been read: corrects its stored collections, runs the program's callback, and then
    /// restores the members whose values wait in the slots.
    /// </summary>
    private void Complete(object owner, MemberShape[] members, Slot[] slots, Action<object>? callback)
    {
        for (int i = 0; i < members.Length; i++)
        {
            if (members[i].Kind == MemberKind.Stored && Peek(members[i], owner) is { } read
                && AdjustCollection(read, slots[i].CollectionKind) is var adjusted && adjusted != read)
            {
                members[i].Set!(owner, adjusted);
            }
        }

        callback?.Invoke(owner);
        bool callbackMissedData = false;
        for (int i = 0; i < members.Length; i++)
        {
            // Skip a view if the JSON also had the field behind it.
            bool needsRestore =
                slots[i].HasValue && !(members[i].Kind == MemberKind.View && JsonHadPrivateField(members[i].Field));
            if (needsRestore
                && Restore(owner, members[i], AdjustCollection(slots[i].Value, slots[i].CollectionKind)))
            {
                callbackMissedData |= !members[i].IsPrivate;
            }
        }

        // Run the callback again if public members were restored after it, so that the data it derives includes them.
        // If the JSON had private fields, they already hold that derived data.
        if (callbackMissedData && !JsonHadPrivateField(null))
            callback?.Invoke(owner);

        // Whether the JSON had the given private field. Null stands for any private field.
        bool JsonHadPrivateField(FieldInfo? field)
        {
            for (int i = 0; i < members.Length; i++)
            {
                if (members[i].Kind == MemberKind.Added && slots[i].HasValue
                    && (field is null || field == members[i].Field))
                {
                    return true;
                }
            }

            return false;
        }
    }

    /// <summary>Gives a member the value that was read: by filling it, setting it, or copying into it.</summary>
    /// <returns>Whether the member has changed.</returns>
    private bool Restore(object owner, MemberShape member, object? value)
    {
        object? current = Peek(member, owner);

        // The existing collection must be replaced if the value has a custom comparer and is of another kind. Without
        // Set, it is kept even then.
        bool canKeepComparer = member.Set is null || CollectionAccess.KindOf(value) is not { } kind
            || CollectionAccess.HasDefaultComparer(kind) || kind == CollectionAccess.KindOf(current);
        if (canKeepComparer && AlreadyEquals(member, current, value))
            return false;

        // A getter without a known field may return another member's data, so only an empty collection is filled.
        if (member is { IsComputed: true, Field: null } && IsAnythingButEmptyCollection(current))
            return false;

        // If the application cannot assign the member (IsAssignable), wrappers and event handlers may refer to its
        // collection. So fill that in place, although Set could replace it by reflection.
        current = member.Field is { } holder ? holder.GetValue(owner) : current;
        if (canKeepComparer && !member.IsAssignable && value is IEnumerable items and not string
            && !IsSharedDefault(owner.GetType(), member, current)
            && CollectionAccess.TryFill(current, items))
        {
            return true;
        }

        if (member.Set is { } set)
            set(owner, value);
        else if (member.Field is { } field && field.FieldType.IsInstanceOfType(value))
            field.SetValue(owner, value);
        else
            return CopyInto(current, value);

        return true;
    }

    /// <summary>Whether new instances share this collection, as with a static default. It must not be filled.</summary>
    private bool IsSharedDefault(Type type, MemberShape member, object? collection) => collection is not null
        && _prototypes.GetOrAdd(type, static (key, self) => self.Options.GetTypeInfo(key).CreateObject?.Invoke(), this)
            is { } prototype && Peek(member, prototype) == collection;

    private bool AlreadyEquals(MemberShape member, object? current, object? value)
    {
        // Skip the comparison for the most common cases. A default ImmutableArray could not even be enumerated.
        if (member.Type.IsScalar() || current is null || value is null)
            return Equals(current, value);

        // Compare in depth. Without toleratesForms, raw JSON in place of an object counts as a difference.
        return !IsDefaultImmutableArray(member.Type, current)
            && new ValueComparison(_shapes, toleratesForms: false, this)
                .FindDifference(value, current, member.Type) is null;
    }

    // For an object that cannot be replaced: restores its members one by one, and returns whether any has changed.
    private bool CopyInto(object? target, object? source)
    {
        if (target is null or ValueType || target.GetType() != source?.GetType())
            return false;

        bool hasChanged = false;
        foreach (MemberShape member in _shapes.Of(target.GetType()).Members)
        {
            if (member.Kind is not (MemberKind.Unstored or MemberKind.Index))
                hasChanged |= Restore(target, member, member.Get(source));
        }

        return hasChanged;
    }

    /// <summary>A member of an object that is being read.</summary>
    private struct Slot
    {
        public CollectionKind? CollectionKind { get; set; }

        public object? Value { get; private set; }

        public bool HasValue { get; private set; }

        public void Receive(object? value) => (Value, HasValue) = (value, true);
    }

    /// <summary>Serializes a field by its declared type, without a generic instantiation for that type.</summary>
    private sealed class FieldConverter(Type type) : JsonConverter<object>
    {
        public override object? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            JsonSerializer.Deserialize(ref reader, options.GetTypeInfo(type));

        public override void Write(Utf8JsonWriter writer, object value, JsonSerializerOptions options) =>
            JsonSerializer.Serialize(writer, value, options.GetTypeInfo(type));
    }
}
