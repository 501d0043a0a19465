using System.Collections;
using System.Collections.Immutable;
using System.Runtime.Serialization;
using System.Text.Encodings.Web;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>Serializes one object graph as an image, whose JSON <see cref="ImageFormat"/> describes.</summary>
/// <remarks>
/// Call WriteFirstPass, which finds the objects that are referred to more than once. Its output is the image, unless it
/// was a dry run or has found such objects. In those cases call WriteSecondPass, which gives them ids.
/// <code>
/// property that is set   purpose of the image
/// none of these          to be stored; only this kind has "notes", which help a build with other types to read it
/// Passed                 to be read at once, which clones the value
/// DescribedStatic        to be embedded in another image, as the content of an object in a static field
/// </code>
/// </remarks>
/// <param name="format">The shapes of this build.</param>
/// <param name="detachOpaque">For a copy: replaces a value that cannot be written. It gets the declared type.</param>
internal sealed class ImageWriter(ImageFormat format, Func<object, Type, object>? detachOpaque = null)
{
    public static readonly JavaScriptEncoder Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping;

    public static readonly JsonWriterOptions Options =
        new() { Encoder = Encoder, SkipValidation = true, MaxDepth = JsonCursor.MaxDepth };

    // An object below this depth is written after the root, so that a long chain does not overflow the stack.
    public const int InlineDepth = 48;
    public const int MaxDepth = 400;
    public const int FlushBytes = 64 * 1024;

    // Static instances may refer to each other in a cycle, so the content of those that are nested deeper is left out.
    private const int MaxNesting = 3;

    private readonly ShapeCatalog _catalog = format.Catalog;
    private readonly IdentitySet _seen = new();
    private readonly ImageNotes _notes = new(format.Catalog);
    private readonly HashSet<object> _shared = new(ReferenceEqualityComparer.Instance);
    private readonly Dictionary<object, int> _ids = new(ReferenceEqualityComparer.Instance);
    private readonly Queue<(object Value, ObjectShape Shape)> _deferred = new();

    // The objects being written that a reader creates only from their complete content, which cannot refer to them.
    private readonly List<object> _unreferenceable = [];
    private Utf8JsonWriter _json = null!;

    // The field that is being written, and its object, whose constructor may supply a lambda (see OriginOf). It can
    // supply only one that the object holds directly, so Holder is null within elements and parts.
    private (object? Holder, Slot? Slot) _member;
    private object? _root;
    private bool _isFirstPass;
    private bool _isDryRun;
    private bool _isInPackage; // within a third-party class, whose fields an update of its package may change
    private bool _takesNotes;
    private int _depth;

    // Counts references to objects that a reader may not have completed when it meets them. If the count rises while a
    // key or comparer is written, that key or comparer is "incomplete".
    private int _incompleteReferences;

    /// <summary>Writing beyond this many bytes fails, with the path to that place.</summary>
    public long Limit { get; init; } = long.MaxValue;

    /// <summary>The static instance whose content this writer describes, if any.</summary>
    public object? DescribedStatic { get; init; }

    /// <summary>The number of static instances whose content encloses this image.</summary>
    public int Nesting { get; init; }

    /// <summary>If set, collects the lambdas of the initial state, by the member that holds each.</summary>
    public Dictionary<string, object>? InitialCode { get; init; }

    /// <summary>For a copy: the types and objects that the image refers to by their position here.</summary>
    public List<object>? Passed { get; init; }

    /// <summary>If set, sees each object that is written by its fields.</summary>
    public DelegateCheck? Delegates { get; init; }

    public MemberPath Path { get; } = new();

    public bool HasExceededLimit { get; private set; }

    public bool HasSharedObjects => _shared.Count > 0;

    public bool HasMutableObjects { get; private set; }

    /// <summary>Whether reading runs code of the application, such as a converter, which may fail.</summary>
    public bool NeedsReadBack { get; private set; }

    /// <summary>Whether reading runs the constructor of a class that this process has never restored.</summary>
    public bool HasUntriedConstructor { get; private set; }

    private bool IsCopy => Passed is not null;

    private bool DescribesStatic => DescribedStatic is not null;

    // In a row, the content of a constant is read like any other value, and so it must say which members are unset.
    private bool NotesMembers => _takesNotes || (DescribesStatic && _catalog.Purpose == ImagePurpose.Row);

    public static void WriteLayout(Utf8JsonWriter json, int[] layout)
    {
        json.WriteStartArray(ImageFormat.Layout);
        foreach (int number in layout)
            json.WriteNumberValue(number);

        json.WriteEndArray();
    }

    /// <summary>Writes the image, which is valid unless <see cref="HasSharedObjects"/>.</summary>
    /// <param name="json">The output.</param>
    /// <param name="root">The value.</param>
    /// <param name="place">Its declared type.</param>
    /// <param name="isDryRun">Whether the output is discarded, so that scalars can be skipped.</param>
    public void WriteFirstPass(Utf8JsonWriter json, object? root, Place place, bool isDryRun = false)
    {
        (_isFirstPass, _isDryRun, NeedsReadBack, HasMutableObjects) = (true, isDryRun, false, false);
        _shared.Clear();
        WriteAll(json, root, place);
        _seen.Clear();
    }

    public void WriteSecondPass(Utf8JsonWriter json, object? root, Place place)
    {
        (_isFirstPass, _isDryRun) = (false, false);
        WriteAll(json, root, place);
    }

    private void WriteAll(Utf8JsonWriter json, object? root, Place place)
    {
        (_json, _root, Path.Start) = (json, root, null);
        _takesNotes = !_isDryRun && !IsCopy && !DescribesStatic;
        json.WriteStartArray();
        Write(root, place);
        while (_deferred.TryDequeue(out (object Value, ObjectShape Shape) next))
        {
            Path.Start = next.Shape.Type;
            WriteObject(next.Value, next.Shape, typeName: null, _ids[next.Value]);
        }

        _notes.Write(json);
        _notes.Clear();
        json.WriteEndArray();
        json.Flush();
        _ids.Clear();
        _root = null;
    }

    private void Write(object? value, Place place)
    {
        try
        {
            if (value is null)
                _json.WriteNullValue();
            else if (_takesNotes && place.Shape is ScalarShape { EnumText: not null } choice)
                WriteEnum(value, choice);
            else if (place.Shape is ScalarShape scalar)
                scalar.Write(_json, value);
            else
                WriteComposite(SubstituteComparer.Unwrap(value), place);

            if (_json.BytesPending > FlushBytes)
                _json.Flush();

            if (_json.BytesCommitted + _json.BytesPending > Limit && !_isDryRun)
            {
                // The text is for a comparison, which sets Limit to where two images differ, to learn the path there.
                HasExceededLimit = true;
                throw new SerializationException("It differs.");
            }
        }
        catch (Exception) when (Path.Prepend(place.Name))
        {
            throw; // not reached: the filter only records the path
        }
    }

    private void WriteEnum(object value, ScalarShape shape)
    {
        _json.WriteStringValue(_notes.AddEnum(shape.EnumText!(value), value));

        // If several names share this number, note all of them, because any one may be the alias.
        foreach (EnumMember alias in shape.Aliases)
        {
            if (alias.Value.Equals(value))
                _notes.AddEnum(alias.Note, value);
        }
    }

    private void WriteComposite(object value, Place place)
    {
        if (place.Shape is ConvertedShape converted)
        {
            (NeedsReadBack, HasMutableObjects) = (true, true);
            converted.Write(_json, value);
            return;
        }

        Shape shape = value.GetType() == place.Shape.Type ? place.Shape : _catalog.Of(value.GetType());
        if (TryWriteAsUsualCollection(value, shape, place) || (IsCopy && TryShareWithCopy(value, shape, place)))
            return;

        // A null name means that $type is left out, because the declared type implies it.
        string? typeName = shape == place.Shape && !IsAmbiguous(value, shape) ? null : TypeNameOf(shape, place);
        if (typeName is not null && _takesNotes && HasNamesake(shape, place, typeName))
            _notes.AddClassWithNamesake(typeName);

        // Suppose a field's initializer creates a set with a comparer, but the application has assigned one without.
        // Note that as the field's "own kind", so that a reader does not conclude that the initializer has changed.
        if (_takesNotes && place is Slot slot && (shape is CollectionShape || value is IEnumerable))
        {
            _notes.AlwaysListsKinds = _catalog.Purpose == ImagePurpose.State;
            if (slot.DiffersFromInitializer(shape) && (shape as CollectionShape)?.ComparerOf(value) is null)
                _notes.AddOwnKind(slot);
        }

        int id = 0; // stays 0 for a value that needs no $id
        if (place.IsReference && HasIdentity(value, shape) && TryWriteReference(value, shape, typeName, out id))
            return;

        if (++_depth > MaxDepth)
            throw new SerializationException($"Collections are nested over {MaxDepth} deep. Link them by a class.");

        HasMutableObjects |= shape.IsMutable || IsBoxed(shape, place);
        if (StaticNameOf(value, shape) is { } name)
            WriteStatic(value, shape, typeName, id, name);
        else
            WriteContent(value, shape, typeName, id);

        _depth--;
    }

    private static bool IsBoxed(Shape shape, Place place) => place.IsReference && shape.Type.IsValueType;

    /// <summary>
    /// Whether a value needs its type name, in case a later build changes the declared type. An ImmutableArray is
    /// written as [array], so a default one is [null] and an empty one is [[]]. Both also look like a list with one
    /// element.
    /// </summary>
    private bool IsAmbiguous(object value, Shape shape) => _takesNotes && shape switch
    {
        PartsShape { Parts: [{ Shape: ArrayShape items }] } parts when shape.Type.Is(typeof(ImmutableArray<>)) =>
            LooksLikeListOfOne(value, parts, items),
        CollectionShape { Key.AllowsNull: true } when shape.Type.IsSZArray || !shape.Type.IsArray =>
            HasOneNullOrEmptyElement(value),
        _ => false,
    };

    // A default ImmutableArray wraps null. The [] of an empty one can be mistaken only for an element of these shapes.
    private static bool LooksLikeListOfOne(object value, PartsShape parts, ArrayShape items) =>
        parts.Split(value)[0] is not Array array
        || (array.Length == 0 && items.Key.Shape is CollectionShape or PartsShape or ConvertedShape);

    private static bool HasOneNullOrEmptyElement(object value) =>
        value is IList and [null or (not ValueType and ICollection { Count: 0 })];

    /// <summary>
    /// Whether another class has the same name without its namespace. A build that lacks this class would assume that
    /// it has moved, and use the other one. That does not apply if the stored name is a custom discriminator, or if the
    /// class is not generic and none of its namesakes fits the place.
    /// </summary>
    private bool HasNamesake(Shape shape, Place place, string name) =>
        (shape.HasNamesake ??= _catalog.Names.Classes[shape.Type.Name].Count() > 1) && name == shape.Type.ToString()
        && (shape.Type.IsGenericType || _catalog.Names.Classes[shape.Type.Name].Count(place.Type.IsAssignableFrom) > 1);

    // The image for a copy names a type by its position in Passed.
    private string? TypeNameOf(Shape shape, Place place) =>
        !IsCopy ? _catalog.Names.NameOf(shape.Type, place.Type) : $"{Pass(shape.Type)}";

    private void WriteContent(object value, Shape shape, string? typeName, int id)
    {
        switch (shape)
        {
            // A third-party class is stored as System.Text.Json writes it, provided that this restores every field.
            case ObjectShape { Package: { } package } when package.TryWriteJson(value) is { } foreign:
                BeginWrapper(typeName, id);
                _json.WritePropertyName(ImageFormat.Json);
                _json.WriteRawValue(foreign, skipInputValidation: true);
                _json.WriteEndObject();
                return;
            case ObjectShape fields:
                WriteObject(value, fields, typeName, id);
                return;
            case CollectionShape collection:
                WriteCollection(value, collection, typeName, id);
                return;
            case RefusedShape refused:
                throw refused.Refusal;
            case CodeShape:
            case PartsShape { IsCode: { } isCode } when isCode(value):
                BeginWrapper(typeName: null, id: 0);
                _json.WriteString(ImageFormat.Code, OriginOf(value));
                _json.WriteEndObject();
                return;
        }

        // Three shapes remain, of which one writes the value: a scalar, a converter, or the parts that recreate it.
        bool isWrapped = typeName is not null || id != 0;
        if (isWrapped)
        {
            BeginWrapper(typeName, id);
            _json.WritePropertyName(ImageFormat.Value);
        }

        NeedsReadBack |= shape is ConvertedShape;
        (shape as ScalarShape)?.Write(_json, value);
        (shape as ConvertedShape)?.Write(_json, value);
        if (shape is PartsShape parts)
            WriteParts(value, parts);

        if (isWrapped)
            _json.WriteEndObject();
    }

    // Whether the image records that the value is shared. It does not for code, or for a type's one empty instance.
    private static bool HasIdentity(object value, Shape shape) =>
        shape is ObjectShape or PartsShape or CollectionShape && !IsSharedEmpty(value, shape)
        && (shape as PartsShape)?.IsCode?.Invoke(value) != true;

    /// <summary>
    /// Writes a $ref and returns true if the object was met before, or is so deep that it is deferred until after the
    /// root. Otherwise the caller must write the content, with the id that a shared object gets in the second pass.
    /// </summary>
    private bool TryWriteReference(object value, Shape shape, string? typeName, out int id)
    {
        id = 0;
        bool wasMetBefore = _isFirstPass ? !_seen.Add(value) : _ids.TryGetValue(value, out id);
        if (wasMetBefore)
        {
            if (_unreferenceable.Contains(value, ReferenceEqualityComparer.Instance))
                throw new SerializationException($"A {shape.Type.DisplayName()} cannot be a part of itself.");

            _shared.Add(value);
        }
        else if (_depth >= InlineDepth && shape is ObjectShape { IsDeeplyImmutable: false } fields
            && StaticNameOf(value, shape) is null)
        {
            _ids.Add(value, id = _ids.Count + 1);
            _deferred.Enqueue((value, fields));
        }
        else
        {
            if (!_isFirstPass && _shared.Contains(value))
                _ids.Add(value, id = _ids.Count + 1);

            return false;
        }

        _incompleteReferences += shape.IsDeeplyImmutable ? 0 : 1;
        BeginWrapper(typeName, id: 0);
        _json.WriteNumber(ImageFormat.Reference, id);
        _json.WriteEndObject();
        return true;
    }

    private void BeginWrapper(string? typeName, int id)
    {
        _json.WriteStartObject();
        if (typeName is not null)
            _json.WriteString(ImageFormat.Type, typeName);

        if (id != 0)
            _json.WriteNumber(ImageFormat.Id, id);
    }

    private void WriteObject(object value, ObjectShape shape, string? typeName, int id)
    {
        NeedsReadBack |= shape.NeedsConstructor || shape.Callbacks is not null;
        HasUntriedConstructor |= shape.NeedsConstructor && !shape.Initializers.HasRun;
        HasMutableObjects |= shape.IsMutable;
        shape.Callbacks?.OnSerializing?.Invoke(value);
        Delegates?.Visit(value, shape);
        bool wasInPackage = _isInPackage;
        _isInPackage |= shape.Package is not null;

        // Warn only of the outermost class from a package. The holder of a deferred object (Path.Start) is unknown.
        if (_isInPackage && !wasInPackage && Path.Start is null && !DescribesStatic)
            WarnOfPackage(shape.Type);

        if (shape.Warning is { } warning)
            format.Warn(warning);

        // Fields that cache a hash code are not stored, so check that a restore would compute them again.
        if (shape.HashCaches.Length > 0)
            HashCaches.Check(value, shape, format, _shared);

        (object?, Slot?) outer = _member;
        BeginWrapper(typeName, id);

        // The notes tell which fields still have their initial values, so that a build without them may drop them.
        InitialValue?[]? initial = NotesMembers ? shape.InitialValues : null;
        if (initial is not null)
            _notes.AddHolder(shape);

        for (int i = 0; i < shape.Slots.Length; i++)
        {
            Slot slot = shape.Slots[i];
            if (_isDryRun && slot.Shape is ScalarShape)
                continue;

            object? part = slot.Field.GetValue(value);
            if (slot.IsAddedByRuntime && InitialValue.IsZero(part))
                continue;

            if (shape.StoredInData.Length > 0 && AddedFields.IsData(slot))
                part = AddedFields.WithFields(part, value, shape.StoredInData);

            _member = (value, slot);
            _json.WritePropertyName(slot.JsonName);
            Write(part, slot);
            if (initial?[i] is { } member)
                _notes.Add(member, part);
        }

        (_member, _isInPackage) = (outer, wasInPackage);

        // A class that derives from a collection has elements as well as fields.
        if (shape.Collection is { } collection)
        {
            WriteHeaderAndEntries(
                value, collection, collection.ComparerOf(value), collection.LayoutOf(value), isWrapped: true);
        }

        _json.WriteEndObject();
        shape.Callbacks?.OnSerialized?.Invoke(value);
    }

    private void WarnOfPackage(Type type) => PackageClass.Warn(format, _member.Slot ?? format.Root, type);

    private void WriteParts(object value, PartsShape shape)
    {
        object?[] parts = shape.Split(value);

        // Recreate the value as a test, because a class may fail to parse the text that it has printed.
        if (shape.IsParsed && _isFirstPass && !IsCopy)
            shape.Join(parts);

        if (shape.IsText)
        {
            Write(parts[0], shape.Parts[0]);
            return;
        }

        _member.Holder = null;
        _unreferenceable.Add(value);
        _json.WriteStartArray();
        for (int i = 0; i < parts.Length; i++)
            Write(parts[i], shape.Parts[i]);

        _json.WriteEndArray();
        _unreferenceable.RemoveAt(_unreferenceable.Count - 1);
    }

    private void WriteCollection(object value, CollectionShape shape, string? typeName, int id)
    {
        object? comparer = shape.ComparerOf(value);

        // A reader creates a shared array before its elements, and so needs its bounds.
        int[]? layout = id != 0 && value is Array array ? ArrayShape.BoundsOf(array) : shape.LayoutOf(value);
        bool isWrapped = typeName is not null || id != 0 || comparer is not null || layout is not null;
        if (isWrapped)
            BeginWrapper(typeName, id);

        WriteHeaderAndEntries(value, shape, comparer, layout, isWrapped);
        if (isWrapped)
            _json.WriteEndObject();
    }

    private void WriteHeaderAndEntries(
        object value, CollectionShape shape, object? comparer, int[]? layout, bool isWrapped)
    {
        int references = _incompleteReferences;
        if (comparer is not null)
        {
            _json.WritePropertyName(ImageFormat.Comparer);
            Write(comparer, shape.Comparer!);
        }

        if (layout is not null)
            WriteLayout(_json, layout);

        if (isWrapped)
            _json.WritePropertyName(ImageFormat.Value);

        if (value.GetType() == typeof(byte[]))
            _json.WriteBase64StringValue(_isDryRun ? [] : (byte[])value);
        else
            WriteEntries(value, shape, hasIncompleteKeys: references != _incompleteReferences);
    }

    private void WriteEntries(object value, CollectionShape shape, bool hasIncompleteKeys)
    {
        bool isSkipped = _isDryRun && shape is { Key.Shape: ScalarShape, Value: null or { Shape: ScalarShape } };
        IEnumerable<(object? Key, object? Value)> entries = isSkipped ? [] : shape.Entries(value);
        if (shape is FrozenShape)
            _unreferenceable.Add(value);

        _member.Holder = null;
        bool orderCanChange = _isFirstPass && hasIncompleteKeys; // the comparer refers to other objects
        _json.WriteStartArray();
        foreach ((object? key, object? item) in entries)
        {
            if (shape.Value is not null)
                _json.WriteStartArray();

            int references = _incompleteReferences;
            Write(key, shape.Key);
            hasIncompleteKeys |= references != _incompleteReferences;
            orderCanChange = orderCanChange || (_isFirstPass && IsMutableComparedKey(key, shape));
            if (shape.Value is not null)
            {
                Write(item, shape.Value);
                _json.WriteEndArray();
            }
        }

        _json.WriteEndArray();

        // This throws if a key has changed since it was added, because a restore could not put it in the same position.
        if (orderCanChange)
            shape.EnsureKeysAreInPlace(value);

        if (shape is FrozenShape)
        {
            _unreferenceable.RemoveAt(_unreferenceable.Count - 1);
            if (hasIncompleteKeys)
                throw new SerializationException("A frozen collection needs keys that share no mutable object.");
        }
    }

    // Whether the collection hashes or sorts by this key, and the key may have changed since it was added.
    private bool IsMutableComparedKey(object? key, CollectionShape shape) =>
        shape.Comparer is not null && key is not null
        && shape.Key.Shape is not ScalarShape && !_catalog.Of(key.GetType()).IsDeeplyImmutable;

    /// <summary>
    /// Writes the value of an interface member as the interface's usual class, such as a List. That applies to a LINQ
    /// query, which cannot be stored itself, and to a collection whose class a comparison disregards.
    /// </summary>
    private bool TryWriteAsUsualCollection(object value, Shape shape, Place place)
    {
        if (shape == place.Shape || !place.Type.IsInterface || place.Shape is not CollectionShape usual)
            return false;

        // Outside a snapshot, a sequence that cannot be stored is taken for a query, unless the place is a set or map.
        bool isQuery = shape is RefusedShape && _catalog.Purpose != ImagePurpose.State && usual.Value is null
            && usual.Comparer is null;
        if (!isQuery)
            return false;

        HasMutableObjects = true;
        WriteEntries(
            usual.Value is null ? ((IEnumerable)value).Cast<object?>().ToList() : value, usual,
            hasIncompleteKeys: false);
        return true;
    }

    // The name of the static field that holds this very object; null if the object is written as ordinary data.
    private string? StaticNameOf(object value, Shape shape) =>
        shape.Statics is null || value == DescribedStatic || IsLiveState(value, shape)
            ? null : shape.Statics.NameOf(value);

    // A mutable state that is itself held by a static field is the live state, so it is written as ordinary data.
    private bool IsLiveState(object value, Shape shape) =>
        value == _root && _catalog.Purpose == ImagePurpose.State && !shape.IsDeeplyImmutable;

    /// <summary>
    /// Writes an object that a static field holds. The field may hold other data in another process, or the object may
    /// have changed. So the content is written with the field's name, and a reader uses its own instance only if the
    /// contents match. Content that cannot be stored is left out.
    /// </summary>
    private void WriteStatic(object value, Shape shape, string? typeName, int id, string name)
    {
        BeginWrapper(typeName, id);
        _json.WriteString(ImageFormat.Static, name);
        if (shape is ObjectShape { Package: not null } && !_isInPackage && !DescribesStatic)
            WarnOfPackage(shape.Type);

        // A singleton, such as one of .NET's own comparers, is identified by its name alone.
        bool needsContent = !_isDryRun && !shape.Statics!.IsSingleton(name)
            && shape is not (CodeShape or RefusedShape) && MayNestContent(shape);
        if (needsContent && format.Statics.TryDescribe(value, shape, Nesting) is { } content)
        {
            _json.WritePropertyName(ImageFormat.Value);
            _json.WriteRawValue(content, skipInputValidation: true);
        }
        else if (needsContent)
        {
            format.Warn($"The static field {name} holds a {shape.Type.DisplayName()} that cannot be stored, so each "
                + "node uses its own. Give the type a JsonConverter, unless that is the same on all nodes.");
        }

        _json.WriteEndObject();
    }

    // Whether the content of a static instance may be written here, which may be within that of another.
    private bool MayNestContent(Shape shape) =>
        !DescribesStatic || Nesting < MaxNesting || shape.IsDeeplyImmutable;

    /// <summary>Names where a reader gets a lambda: from its holder's constructor, or from the initial state.</summary>
    private string OriginOf(object code)
    {
        NeedsReadBack = true;
        if (_member is ({ } holder, { } slot) && CodeValues.IsMadeByConstructor(code, _catalog, holder, slot))
        {
            _incompleteReferences++;
            return CodeValues.FromConstructor;
        }

        // While the initial state itself is written, the lambda is first recorded under its member's name.
        InitialCode?.TryAdd(_member.Slot is { } at ? $"{at.Field.DeclaringType!.Name}.{at.StoredName}" : "root", code);
        return format.FindInitialCode(code) ?? throw new SerializationException(
            "A lambda cannot be stored. Create this value in the member's initializer, or use a comparer that is a "
            + "class of your own or in a static readonly field.");
    }

    // When cloning, hands the reader the object itself if that need not or cannot be copied.
    private bool TryShareWithCopy(object value, Shape shape, Place place)
    {
        bool isOpaque = shape is RefusedShape or CodeShape || (shape as PartsShape)?.IsCode?.Invoke(value) == true;
        if (!isOpaque && NeedsOwnCopy(value, shape))
        {
            return false;
        }

        if (shape is RefusedShape && !ObjectShape.IsLeftOut(shape.Type) && shape.Statics?.NameOf(value) is null)
            value = DetachOrWarn(value, shape, place);

        BeginWrapper(typeName: null, id: 0);
        _json.WriteNumber(ImageFormat.Passed, Pass(value));
        _json.WriteEndObject();
        return true;
    }

    private object DetachOrWarn(object value, Shape shape, Place place)
    {
        object detached = detachOpaque?.Invoke(value, place.Type) ?? value;
        HasMutableObjects |= detached != value;
        if (detached == value)
            format.Warn($"A {shape.Type.DisplayName()} in a result cannot be copied, so the state must not hold it.");

        return detached;
    }

    // False for a value that is immutable, held by a static field, or its type's one empty instance.
    private static bool NeedsOwnCopy(object value, Shape shape) =>
        !shape.IsDeeplyImmutable && shape.Statics?.NameOf(value) is null && !IsSharedEmpty(value, shape);

    private static bool IsSharedEmpty(object value, Shape shape) =>
        shape is CollectionShape collection && collection.IsSharedEmpty(value);

    private int Pass(object value)
    {
        Passed!.Add(value);
        return Passed.Count - 1;
    }
}
