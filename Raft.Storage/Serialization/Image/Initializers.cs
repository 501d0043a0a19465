using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>
/// Initializes the fields of a deserialized object that its image lacks, such as a lock or a field that this build has
/// added. The compiler puts initializers into the constructors, so one of those runs on the existing object, and the
/// stored fields are set again afterwards.
/// </summary>
/// <remarks>
/// Arrays such as stored (the image's values), arguments (those that a constructor may get) and made (the constructor's
/// values) have one element for each slot.
/// <para>
/// A constructor may "wire" an object that it creates for a slot: subscribe to its events, or refer to it from an
/// omitted field. After "_items = new(); _items.Changed += OnChanged;", replacing _items with the stored object would
/// lose the subscription. The stored content is therefore moved into the constructor's object.
/// </para>
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal sealed class Initializers
{
    // Passed in place of isExclusive, which is needed only to undo a constructor's changes to its arguments.
    private const Func<object, bool>? WithoutUndo = null;

    private readonly ShapeCatalog _catalog;
    private readonly ObjectShape _shape;
    private readonly Candidate[] _constructors;

    public Initializers(ShapeCatalog catalog, ObjectShape shape)
    {
        (_catalog, _shape) = (catalog, shape);

        // A [JsonConstructor] is preferred, and then the fewest parameters.
        _constructors = [.. shape.Type.GetConstructors(TypeFacts.Declared)
            .Select(constructor => (Constructor: constructor, Parameters: constructor.GetParameters()))
            .Where(one => !IsCopyConstructor(one.Parameters, shape.Type))
            .OrderBy(one => (!one.Constructor.IsDefined(typeof(JsonConstructorAttribute)), one.Parameters.Length))
            .Select(one => new Candidate(one.Constructor, one.Parameters, SourcesOf(one.Parameters)))];
    }

    public bool HasRun { get; private set; }

    private bool HasOmittedReferences => Array.Exists(
        _shape.Omitted, omitted => !omitted.FieldType.IsValueType && !ObjectShape.IsLock(omitted.FieldType));

    /// <summary>
    /// The only public constructor, if the preferred one is "hidden": not public, parameterless, and without
    /// [JsonConstructor]. Otherwise empty. A hidden constructor may leave a new member unset that the public one
    /// initializes.
    /// </summary>
    private Candidate[] PublicAlternative => field ??= FindPublicAlternative();

    // The slots that PublicAlternative initializes without a required argument, and the hidden constructor does not.
    private int[] SlotsOnlyPublicSets => field ??= FindSlotsOnlyPublicSets();

    /// <summary>Runs the initializers of an object whose stored fields have been read.</summary>
    /// <param name="target">The object.</param>
    /// <param name="isStored">For each slot, whether the image had it.</param>
    /// <param name="isExclusive">Whether a value is immutable, or else fully restored and not shared.</param>
    /// <returns>What the constructor has put into each slot.</returns>
    public object?[] Run(object target, bool[] isStored, Func<object, bool> isExclusive)
    {
        Slot[] slots = _shape.Slots;

        if (_shape.Type.IsFramework() && isStored.Contains(false))
        {
            return MayLackFields(isStored) ? ValuesOf(target) : throw new SerializationException(
                $"This version of .NET has other fields in {_shape.Type.DisplayName()}.");
        }

        // The data would name its case, and is not to be taken for a union that holds null.
        if (!isStored.Contains(true) && isStored.Length > 0 && _shape.Type.IsDefined(typeof(UnionAttribute)))
        {
            throw new SerializationException(
                $"The data is no case of the union {_shape.Type.DisplayName()}. If the member's type has changed, "
                + "change it back, or give the member a [JsonConverter] that also reads the earlier form.");
        }

        // A constructor may change its arguments, so it gets no mutable value that is shared or still being restored.
        object?[] stored = ValuesOf(target);
        object?[] arguments = [.. stored.Select(
            (value, i) => value is not null && isStored[i] && isExclusive(value) ? value : null)];

        // Try the public constructor first if the image lacks a slot that the hidden one would leave unset.
        bool needsPublic = isStored.Contains(false) && Array.Exists(SlotsOnlyPublicSets, slot => !isStored[slot]);
        Candidate[] constructors = needsPublic ? [.. PublicAlternative, .. _constructors] : _constructors;
        if (TryConstructors(constructors, target, arguments, isExclusive) is { } failure)
            EnsureInitialized(target, isStored, failure);

        _shape.Callbacks?.OnDeserializing?.Invoke(target);
        object?[] made = ValuesOf(target);
        object?[]? madeBySecondRun = null;
        for (int i = 0; i < slots.Length; i++)
        {
            if (arguments[i] is { } value && made[i] is { } wired && MustKeepWired(i, value, wired))
                MoveContent(slots[i].Shape, value, wired);
            else if (isStored[i])
                slots[i].Field.SetValue(target, stored[i]);
        }

        HasRun = true;
        return made;

        bool IsInOneSlot(object part) => made.Count(other => other == part) == 1;

        bool MustKeepWired(int index, object storedPart, object madePart)
        {
            if (!MayBeWired(slots[index], storedPart, madePart) || !IsInOneSlot(madePart))
                return false;

            // Keep the part only if the constructor has created it. To find out, run the constructor a second time, on
            // a spare object: a part that it takes from elsewhere, such as a static field, is the same in both runs.
            madeBySecondRun ??= ValuesOf(Prototype(constructors, arguments, isExclusive));
            return madeBySecondRun[index] != madePart;
        }
    }

    /// <summary>Constructs a new object. Unlike <see cref="Run"/>, it does not undo changes to the arguments.</summary>
    /// <param name="arguments">For each slot, a value that the constructor may get and change.</param>
    public object Prototype(object?[] arguments) => Prototype(_constructors, arguments, WithoutUndo);

    /// <summary>
    /// Creates an object that shows the members' initial values. If no constructor may run, or all throw for zero and
    /// null arguments, the members get the defaults of the matching optional parameters.
    /// </summary>
    public object CreateSample(bool mayConstruct)
    {
        object sample = _shape.CreateUninitialized();
        Candidate[] constructors = SlotsOnlyPublicSets.Length > 0 ? PublicAlternative : _constructors;

        // MayEndProcess means that the constructor calls Exit or FailFast, or might recurse endlessly on zeros.
        Candidate[] harmless = mayConstruct ? Array.FindAll(constructors, one => !one.Guard.MayEndProcess) : [];
        if (harmless.Length > 0 && TryConstructWithDefaults(harmless, sample))
            return sample;

        foreach ((int index, Slot slot) in _shape.Slots.Index())
        {
            if (constructors.FirstOrDefault()?.ParameterOf(index) is { HasDefaultValue: true, DefaultValue: { } value }
                && (slot.Type.IsInstanceOfType(value) || (slot.Type.IsEnum && value is int))
                && IsNullOrZero(slot.Field, sample))
            {
                slot.Field.SetValue(sample, slot.Type.IsEnum ? Enum.ToObject(slot.Type, value) : value);
            }
        }

        return sample;
    }

    public object?[] ValuesOf(object target) => Array.ConvertAll(_shape.Slots, slot => slot.Field.GetValue(target));

    /// <summary>Gives an object the stored fields and the elements of another.</summary>
    public static void MoveContent(Shape shape, object from, object to)
    {
        foreach (Slot slot in (shape as ObjectShape)?.Slots ?? [])
            slot.Field.SetValue(to, slot.Field.GetValue(from));

        CollectionPartOf(shape)?.Move(from, to);
    }

    private static CollectionShape? CollectionPartOf(Shape shape) =>
        (shape as ObjectShape)?.Collection ?? shape as CollectionShape;

    private static bool IsCopyConstructor(ParameterInfo[] parameters, Type type) =>
        parameters.Length == 1 && parameters[0].ParameterType == type;

    private static bool IsNamedLike(FieldInfo field, ParameterInfo parameter) =>
        field.SourceName().TrimStart('_').Equals(parameter.Name, StringComparison.OrdinalIgnoreCase);

    // The argument for a parameter that no slot supplies. Reflection turns null into zero for a value type.
    private static object? Placeholder(ParameterInfo parameter, bool avoidsNull) =>
        parameter.HasDefaultValue ? parameter.DefaultValue
        : !avoidsNull ? null
        : EmptyStringOrArray(parameter);

    private static object? EmptyStringOrArray(ParameterInfo parameter) =>
        parameter.ParameterType == typeof(string) ? ""
        : parameter.ParameterType.IsSZArray ? Array.CreateInstanceFromArrayType(parameter.ParameterType, 0) : null;

    private static bool IsNullOrZero(FieldInfo field, object target) => field.GetValue(target) is not { } value
        || (field.FieldType == value.GetType() && field.FieldType.IsValueType && value.Equals(field.FieldType.Zero()));

    // A tuple may have gained items. Data that has none of a type's fields is that of another type.
    private bool MayLackFields(bool[] isStored) => _shape.Type.IsAssignableTo(typeof(ITuple))
        || (FrameworkTypes.MayGainFields(_shape.Type) && isStored.Contains(true));

    private bool TryConstructWithDefaults(Candidate[] constructors, object target)
    {
        Exception? failure =
            TryConstructors(constructors, target, new object?[_shape.Slots.Length], WithoutUndo);
        return failure is null;
    }

    private Candidate[] FindPublicAlternative()
    {
        if (_constructors.Length == 0 || !_constructors[0].IsHidden)
            return [];

        Candidate[] publicOnes = Array.FindAll(_constructors, one => one.Constructor.IsPublic);
        return publicOnes.Length == 1 ? publicOnes : [];
    }

    private int[] FindSlotsOnlyPublicSets()
    {
        if (PublicAlternative.Length == 0)
            return [];

        Candidate only = PublicAlternative[0];
        return [.. Enumerable.Range(0, _shape.Slots.Length).Where(slot => IsInitializedOnlyBy(only, slot))];
    }

    private bool IsInitializedOnlyBy(Candidate only, int slot) =>
        Uses(only, slot) && !Uses(_constructors[0], slot) && !only.RequiresArgumentFor(slot);

    private bool Uses(Candidate candidate, int slot) => MethodBodies.FieldsUsedBy(candidate.Constructor)
        ?.Any(_shape.Slots[slot].Field.HasSameMetadataDefinitionAs) == true;

    private object Prototype(Candidate[] constructors, object?[] arguments, Func<object, bool>? isExclusive)
    {
        object prototype = _shape.CreateUninitialized();
        TryConstructors(constructors, prototype, arguments, isExclusive);
        return prototype;
    }

    // Whether the constructor may have subscribed to the object that it made, or referred to it from an omitted field.
    private bool MayBeWired(Slot slot, object stored, object made) =>
        CanTakeContent(slot, stored, made) && slot.Shape switch
        {
            ObjectShape child => (child.HasEvents || (HasOmittedReferences && child.IsMutable))
                && HasNoWiringOfItsOwn(child),
            MutableCollectionShape => HasOmittedReferences,
            _ => false,
        };

    // Content is moved between two objects of exactly the declared class, and for a readonly field. Any other field may
    // have been given another object since the constructor ran.
    private static bool CanTakeContent(Slot slot, object stored, object made) =>
        slot is { Field.IsInitOnly: true, IsReference: true } && made != stored
        && stored.GetType() == slot.Shape.Type && made.GetType() == slot.Shape.Type;

    // MoveContent does not transfer what a child's own constructor or serialization callbacks have wired. A child that
    // may have such wiring must therefore stay the restored object.
    private static bool HasNoWiringOfItsOwn(ObjectShape child) =>
        child.Callbacks is null
        && Array.TrueForAll(child.Omitted, IsEventOrLock)
        && !Array.Exists(child.Slots, part => part.Shape is ObjectShape { HasEvents: true });

    private static bool IsEventOrLock(FieldInfo field) =>
        field.FieldType.IsAssignableTo(typeof(Delegate)) || ObjectShape.IsLock(field.FieldType);

    /// <summary>
    /// The slot whose value each parameter gets: the one with its name, or else the only one with its type if that
    /// leaves no doubt. Negative if there is none.
    /// </summary>
    private int[] SourcesOf(ParameterInfo[] parameters) => Array.ConvertAll(parameters, parameter =>
    {
        Type type = parameter.ParameterType;
        int named = Array.FindIndex(
            _shape.Slots, slot => IsNamedLike(slot.Field, parameter) && slot.Field.FieldType.IsAssignableTo(type));
        bool matchesByType = named < 0 && parameters.Count(other => other.ParameterType == type) == 1
            && _shape.Slots.Count(slot => slot.Field.FieldType == type) == 1
            && !Array.Exists(_shape.Omitted, field => IsNamedLike(field, parameter));
        return matchesByType ? Array.FindIndex(_shape.Slots, slot => slot.Field.FieldType == type) : named;
    });

    /// <summary>
    /// Runs constructors on the target until one succeeds. A second round passes empty strings and arrays for null.
    /// </summary>
    /// <returns>The exception of the last constructor if all have thrown; otherwise null.</returns>
    private Exception? TryConstructors(
        Candidate[] constructors, object target, object?[] arguments, Func<object, bool>? isExclusive)
    {
        Exception? failure = null;
        for (int attempt = 0; attempt < 2 * constructors.Length; attempt++)
        {
            Candidate candidate = constructors[attempt % constructors.Length];
            (_, ParameterInfo[] parameters, int[] sources) = candidate;
            bool avoidsNull = attempt >= constructors.Length;

            // The constructor must not reach stored objects through the fields.
            foreach (Slot slot in _shape.Slots)
                slot.Field.SetValue(target, null);

            List<(Shape Shape, object Copy, object Value)> saved = [];
            if (isExclusive is not null) // see WithoutUndo
            {
                foreach (int source in sources.Where(source => source >= 0))
                    SaveForUndo(arguments[source], isExclusive, saved);
            }

            try
            {
                candidate.Guard.Invoke(target, [.. parameters.Select((parameter, i) =>
                    (sources[i] < 0 ? null : arguments[sources[i]]) ?? Placeholder(parameter, avoidsNull))]);
                return null;
            }
            catch (Exception exception) when (exception is not OutOfMemoryException)
            {
                failure = exception.InnerException ?? exception;
            }
            finally
            {
                saved.ForEach(static one => MoveContent(one.Shape, one.Copy, one.Value));
            }
        }

        return failure;
    }

    /// <summary>
    /// Copies an argument and the objects that it refers to, so that the constructor's changes can be undone. The image
    /// already includes them, such as an addition to a list, from when the object was first created. The copy does not
    /// follow the fields of a shared object, which may lead to the whole state.
    /// </summary>
    private void SaveForUndo(object? value, Func<object, bool> isExclusive, List<(Shape, object, object)> saved)
    {
        if (value is null || _catalog.Of(value.GetType()) is not { IsDeeplyImmutable: false } shape)
            return;

        bool descends = isExclusive(value);
        if (CollectionPartOf(shape) is { } items)
        {
            if (!descends)
                return;

            bool hasOnlyScalars = items is { Key.Shape: ScalarShape, Value: null or { Shape: ScalarShape } };
            foreach ((object? key, object? item) in hasOnlyScalars ? [] : items.Entries(value))
            {
                SaveForUndo(key, isExclusive, saved);
                SaveForUndo(item, isExclusive, saved);
            }
        }

        if (shape is CollectionShape { IsMutable: true } collection)
        {
            saved.Add((shape, collection.ShallowCopy(value), value));
        }
        else if (shape is ObjectShape fields)
        {
            object copy = fields.CreateUninitialized();
            foreach (Slot slot in fields.Slots)
            {
                object? part = slot.Field.GetValue(value);
                slot.Field.SetValue(copy, part);
                SaveForUndo(descends ? part : null, isExclusive, saved);
            }

            fields.Collection?.Move(fields.Collection.ShallowCopy(value), copy);
            saved.Add((shape, copy, value));
        }
    }

    /// <summary>
    /// Throws if a failed constructor has left a needed field unset. That is rare, because initializers run before the
    /// body in which a constructor rejects its arguments.
    /// </summary>
    private void EnsureInitialized(object target, bool[] isStored, Exception failure)
    {
        // The failure is that of the last constructor. Without IL to inspect, it is taken to assign every field.
        HashSet<FieldInfo>? assigned = MethodBodies.FieldsUsedBy(_constructors[^1].Constructor);
        foreach (FieldInfo field in _shape.Slots.Where((_, i) => !isStored[i]).Select(slot => slot.Field)
            .Concat(_shape.Omitted))
        {
            if (IsNullOrZero(field, target) && assigned?.Any(field.HasSameMetadataDefinitionAs) != false)
            {
                throw new SerializationException(
                    $"{_shape.Type.DisplayName()}.{field.SourceName()} needs its initializer, but the constructor "
                    + $"throws '{failure.Message}'. Add a private constructor without parameters.", failure);
            }
        }
    }

    /// <summary>A constructor. Sources has, for each parameter, the slot that supplies its argument, or -1.</summary>
    private sealed record Candidate(ConstructorInfo Constructor, ParameterInfo[] Parameters, int[] Sources)
    {
        // Runs the constructor so that a failed Debug.Assert throws instead of ending the process.
        public ConstructorGuard Guard => field ??= new ConstructorGuard(Constructor);

        public bool IsHidden =>
            Parameters.Length == 0 && !Constructor.IsPublic && !Constructor.IsDefined(typeof(JsonConstructorAttribute));

        public bool RequiresArgumentFor(int slot) => ParameterOf(slot) is { HasDefaultValue: false };

        public ParameterInfo? ParameterOf(int slot) => Parameters.ElementAtOrDefault(Array.IndexOf(Sources, slot));
    }
}
