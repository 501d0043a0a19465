using System.Collections;
using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Deserializes one image, with its shared objects and cycles. The JSON is described in <see cref="ImageFormat"/>.
/// </summary>
/// <remarks>
/// Objects are created uninitialized, and their fields are set directly. A constructor runs afterwards if it must
/// supply what the image lacks. Work that needs the whole graph, such as OnDeserialized, waits in Completion.
/// <code>
/// shell     an empty collection that others can refer to before it is filled
/// open      a collection whose keys or comparer may be incomplete, so that it can be filled only at the end
/// adapted   an image that did not fit this build's types, and that the ImageAdapter has rewritten
/// copy      an image that was written only to clone a value within this process
/// </code>
/// </remarks>
/// <param name="format">The shapes of this build, which may differ from the writer's.</param>
/// <param name="passed">The objects that an adapted image or a copy refers to by their index; otherwise null.</param>
internal sealed class ImageReader(ImageFormat format, List<object>? passed = null)
{
    // A placeholder for code, such as a comparer made from a lambda, that the holder's constructor will create.
    private static readonly object FromConstructor = new();

    // Most images need none of these collections.
    private Dictionary<int, object>? _objectsById;
    private HashSet<int>? _awaited; // referred to, but written after the root
    private Dictionary<int, byte[]>? _inRemovedFields; // the JSON of shared objects in fields that this build lacks
    private HashSet<object>? _sharedOrIncomplete; // a constructor gets these only if they are immutable
    private List<(object Exception, ObjectShape Shape)>? _withFieldsInData;
    private GraphCompletion? _completion;
    private ChangeCheck? _changes; // signs of changed types, which are judged by the writer's notes at the end
    private JsonElement? _notes;
    private List<ObjectShape>? _classesOfRow; // of the objects that were read; null unless the image is that of a row

    // The collection just read, if its holder's constructor supplies its comparer. BuildOrDefer sets this field, and
    // ReadFields takes and clears it.
    private PendingCollection? _needsComparer;

    // Counts references to objects that may be incomplete. If it rises while a key is read, the collection is open.
    private int _incompleteReferences;

    private bool _givesStableOrder;

    /// <summary>The member at which reading has failed, for the error message.</summary>
    public MemberPath Path { get; } = new();

    public bool IsAdapted { get; init; }

    /// <summary>If set, collects the fields that got their initial values because the image lacks them.</summary>
    public HashSet<FieldInfo>? Absent { get; init; }

    // True for a stored or an adapted image, and false for a copy.
    private bool MayBeFromOtherBuild => passed is null || IsAdapted;

    private bool IsRow => format.Catalog.Purpose == ImagePurpose.Row;

    private GraphCompletion Completion => _completion ??= new GraphCompletion(format.Catalog);

    private ChangeCheck Changes => _changes ??= new ChangeCheck(format);

    /// <summary>
    /// Reads an image: a JSON array of the root, any objects too deep to write in place, and the notes.
    /// </summary>
    public object? ReadAll(ref JsonCursor json, Place place)
    {
        // The content of a static instance has another place. It is read to be compared with that instance.
        _givesStableOrder = format.GivesStableOrder && place == format.Root;
        json.Expect(JsonTokenType.StartArray);
        json.Next();
        object? root = Read(ref json, place);
        while (json.Next() != JsonTokenType.EndArray)
            ReadNotesOrDeferred(ref json);

        // An object that is still missing may be stored inside a field that this build has removed.
        while (_awaited?.Count > 0)
        {
            JsonCursor dropped = new(_inRemovedFields?.GetValueOrDefault(_awaited.First())
                ?? throw new FormatException("The data refers to an object that it lacks."));
            dropped.Next();
            ReadNotesOrDeferred(ref dropped);
        }

        Path.Start = null; // the path of an error begins at the root again
        _changes?.Verify(_notes, _classesOfRow, IsAdapted);
        _withFieldsInData?.ForEach(static one => AddedFields.TakeFromData(one.Exception, one.Shape));
        _completion?.Run();
        return root;
    }

    private static SerializationException Mismatch(Shape shape) =>
        new($"The data is not a {shape.Type.DisplayName()}.");

    private static bool IsAtMetadata(ref JsonCursor json) => json.Reader.ValueSpan is [(byte)'$', ..];

    private static int[] ReadNumbers(ref JsonCursor json)
    {
        List<int> numbers = [];
        while (json.Next() != JsonTokenType.EndArray)
            numbers.Add(json.Reader.GetInt32());

        return [.. numbers];
    }

    /// <summary>Consumes the given property and returns its id; 0 if the cursor is not at that property.</summary>
    private static int ReadId(ref JsonCursor json, JsonEncodedText name)
    {
        if (!json.TryEnter(name.EncodedUtf8Bytes))
            return 0;

        int id = json.Reader.GetInt32();
        json.Next();
        return id;
    }

    /// <summary>Reads an element after the root: the notes, or an object that was too deep to write in place.</summary>
    private void ReadNotesOrDeferred(ref JsonCursor json)
    {
        json.Next();
        if (json.TryEnter(ImageFormat.Notes.EncodedUtf8Bytes))
        {
            ReadOnlySpan<byte> notes = json.Capture();

            // The notes matter only if this build's types differ from the writer's.
            _notes = (_changes, _inRemovedFields) is (null, null) ? null : JsonElement.Parse(notes);
            json.Expect(JsonTokenType.EndObject);
            return;
        }

        if (json.TryEnter(ImageFormat.Type.EncodedUtf8Bytes))
            json.Next(); // the reference has named the type

        int id = ReadId(ref json, ImageFormat.Id);

        // Resolve has created the object empty, when it met a reference to it. Now fill it.
        if (_awaited?.Remove(id) == true)
        {
            Path.Start = _objectsById![id].GetType();
            ObjectShape shape = (ObjectShape)format.Catalog.WithoutConverter(Path.Start);
            ReadFields(ref json, shape, _objectsById[id], isReference: true);
            return;
        }

        // Only a removed field has referred to this object so far. Keep its JSON in case another field does.
        List<byte> body = [.. "{\"$id\":"u8, .. Encoding.UTF8.GetBytes($"{id}")];
        for (; json.Token != JsonTokenType.EndObject; json.Next())
        {
            body.AddRange([.. ",\""u8, .. json.Reader.ValueSpan, .. "\":"u8]);
            json.Next();
            body.AddRange(json.Capture());
        }

        KeepSharedObjectsOf([.. body, (byte)'}']);
    }

    /// <summary>Reads one value. If mayBeCode is set, the result may be the placeholder FromConstructor.</summary>
    private object? Read(ref JsonCursor json, Place place, bool mayBeCode = false)
    {
        try
        {
            if (json.Token == JsonTokenType.Null && place.AllowsNull)
                return null;

            // Record values that fit this build's types, but may have meant something else to the writer. A bare JSON
            // array has no comparer, and an enum's alias, such as Latest = V3, may have stood for V2.
            if (json.Token == JsonTokenType.StartArray)
                RecordIfOtherKind(place, place.Shape);
            else if (place.Shape is ScalarShape { Aliases: not [] } aliased && !IsAdapted)
                Changes.AddAliased(aliased);

            object? value = json.Token == JsonTokenType.StartObject && MayHaveMetadata(place)
                ? ReadWrapped(ref json, place) : ReadBare(ref json, place.Shape);
            return RejectMisplacedCode(value, mayBeCode);
        }
        catch (Exception) when (Path.Prepend(place.Name))
        {
            throw; // not reached: the filter only records the path
        }
    }

    // The JSON of a converter is its own, unless the adapter has run the converter and replaced that JSON.
    private bool MayHaveMetadata(Place place) => IsAdapted || place.Shape is not ConvertedShape;

    // Only a field or a comparer may be left to a constructor.
    private static object? RejectMisplacedCode(object? value, bool mayBeCode) =>
        value != FromConstructor || mayBeCode ? value : throw new FormatException("No constructor sets it.");

    // Reads a value without metadata. Here and below, the id 0 means that nothing else refers to the value.
    private object? ReadBare(ref JsonCursor json, Shape shape) => shape switch
    {
        ScalarShape scalar => scalar.Read(ref json),
        CollectionShape collection => ReadCollection(ref json, collection, default, id: 0),
        ConvertedShape converted => converted.Read(json.Capture()),
        PartsShape parts => ReadParts(ref json, parts),
        RefusedShape refused => throw refused.Refusal,
        _ => throw new FormatException($"The data has a {json.Token}, which is not a {shape.Type.DisplayName()}."),
    };

    /// <summary>Reads a JSON object, which may begin with metadata such as "$type" and "$id".</summary>
    /// <remarks>
    /// After those two, the next property says where the value comes from:
    /// <code>
    /// $ref                         the shared object with that id
    /// $static                      a static field
    /// $code                        the holder's constructor, or the initial state
    /// $passed                      the list of passed objects
    /// $json                        System.Text.Json, for a third-party class
    /// $comparer, $layout, $value   the content of a collection; $value alone may also wrap a scalar or the like
    /// a name without $             the object's fields
    /// </code>
    /// </remarks>
    private object? ReadWrapped(ref JsonCursor json, Place place)
    {
        Shape shape = place.Shape;
        json.Next();
        if (shape is ObjectShape plain && !IsAtMetadata(ref json))
            return ReadFields(ref json, plain, plain.CreateUninitialized(), place.IsReference);

        if (json.TryEnter(ImageFormat.Type.EncodedUtf8Bytes))
        {
            // A stored image names the type. The adapter may give the index of a passed shape instead, and a copy
            // always gives the index of a passed type, as a string.
            shape = IsAdapted && json.Token == JsonTokenType.Number ? (Shape)passed![json.Reader.GetInt32()]
                : format.Catalog.Of(ReadType(ref json, place));
            if (!shape.Type.IsAssignableTo(place.Type))
                throw new FormatException($"The data is a {shape.Type.DisplayName()}.");

            json.Next();
        }

        int id = ReadId(ref json, ImageFormat.Id);
        if (id != 0 && _inRemovedFields is not null && _objectsById?.GetValueOrDefault(id) is { } known)
        {
            // This object is inside a removed field, and has already been read for another reference. Skip its JSON.
            for (; json.Token != JsonTokenType.EndObject; json.Next())
            {
                json.Next();
                json.Capture();
            }

            _incompleteReferences++;
            return known;
        }

        if (ReadId(ref json, ImageFormat.Reference) is not 0 and int reference)
            return Resolve(reference, shape, place);

        if (json.TryEnter(ImageFormat.Static.EncodedUtf8Bytes))
            return Register(id, ReadStatic(ref json, shape));

        if (!json.Reader.ValueSpan.SequenceEqual(ImageFormat.Comparer.EncodedUtf8Bytes))
            RecordIfOtherKind(place, shape);

        object? value;
        if (json.TryEnter(ImageFormat.Code.EncodedUtf8Bytes))
            value = FindCode(json.GetString());
        else if (passed is not null && json.TryEnter(ImageFormat.Passed.EncodedUtf8Bytes))
            value = passed[json.Reader.GetInt32()];
        else if (json.TryEnter(ImageFormat.Json.EncodedUtf8Bytes))
            value = Register(id, format.Catalog.ReadJson(json.Capture(), shape.Type));
        else if (shape is FSharpShape emptied && json.Reader.ValueTextEquals(FSharpShape.EarlierField))
            value = Register(id, ReadEmptied(ref json, emptied));
        else if (IsAdapted && shape is ObjectShape { Collection: null } && IsAtMetadata(ref json))
            value = Register(id, ReadFromOtherCollection(ref json, shape));
        else if (shape is ObjectShape fields)
            return ReadFields(ref json, fields, Register(id, fields.CreateUninitialized()), place.IsReference);
        else if (shape is CollectionShape collection)
            value = ReadCollection(ref json, collection, ReadHeader(ref json, collection), id);
        else if (json.TryEnter(ImageFormat.Value.EncodedUtf8Bytes))
            value = ReadBare(ref json, shape) is { } bare ? Register(id, bare) : null;
        else
            throw (shape as RefusedShape)?.Refusal ?? Mismatch(shape);

        json.Expect(JsonTokenType.EndObject);
        return value;
    }

    private Type ReadType(ref JsonCursor json, Place place) => MayBeFromOtherBuild
        ? format.Catalog.Names.Resolve(json.GetString(), place.Type)
        : (Type)passed![int.Parse(json.GetString(), CultureInfo.InvariantCulture)]; // the image is a copy

    // Called for a value that is stored without a comparer. If this build's initializer has one, or creates a growable
    // list where an array was stored, the notes must later show whether the field has changed since.
    private void RecordIfOtherKind(Place place, Shape shape)
    {
        if (place is Slot slot && MayBeFromOtherBuild && slot.DiffersFromInitializer(shape))
            Changes.AddOtherKind(slot, shape);
    }

    // Reads an F# collection as release 0.5.0 stored it: one null field (EarlierField) instead of its elements.
    private object ReadEmptied(ref JsonCursor json, FSharpShape shape)
    {
        json.Expect(JsonTokenType.Null);
        format.Warn($"Release 0.5.0 stored no elements of a {shape.Type.DisplayName()}, so it is read as empty.");
        return shape.Build(new CollectionContent(shape.CreateBuffer(), null, null));
    }

    // Creates a class that is stored as fields, such as a LinkedList, from the elements of the member's earlier type.
    private object ReadFromOtherCollection(ref JsonCursor json, Shape shape) =>
        Sequences.ContentOf(shape, format.Catalog) is { } content
            ? Sequences.Create(shape.Type, ReadCollection(ref json, content, ReadHeader(ref json, content), id: 0))
            : throw Mismatch(shape);

    private object FindCode(string origin) =>
        origin == CodeValues.FromConstructor ? FromConstructor : format.InitialCode(origin);

    private object Register(int id, object value)
    {
        if (id != 0)
        {
            (_objectsById ??= [])[id] = value;
            MarkSharedOrIncomplete(value);
        }

        return value;
    }

    private void MarkSharedOrIncomplete(object value) =>
        (_sharedOrIncomplete ??= new(ReferenceEqualityComparer.Instance)).Add(value);

    /// <summary>Returns the object with an id. One that comes later in the image is created empty for now.</summary>
    private object Resolve(int id, Shape shape, Place place)
    {
        if (_objectsById?.GetValueOrDefault(id) is not { } value)
        {
            if (_inRemovedFields?.GetValueOrDefault(id) is { } bytes && CannotBeFilledLater(shape, bytes))
            {
                // The object was stored inside a field that this build has removed. Read it from there now.
                JsonCursor dropped = new(bytes);
                dropped.Next();
                value = ReadWrapped(ref dropped, new Place(format.Catalog, shape.Type, ""))!;
            }
            else
            {
                value = Register(id, (shape as ObjectShape)?.CreateUninitialized()
                    ?? throw Mismatch(shape));
                (_awaited ??= []).Add(id);
            }
        }

        _incompleteReferences += IsKnownComplete(id, shape) ? 0 : 1;
        return place.IsReference && place.Type.IsInstanceOfType(value) ? value
            : throw new FormatException($"The data is shared with a member of type {value.GetType().DisplayName()}.");
    }

    // Filling later suits a mutable object that is stored as fields. A third-party class (Package) may be stored as
    // $json instead, and a static instance is looked up rather than created.
    private static bool CannotBeFilledLater(Shape shape, byte[] bytes) =>
        shape is not ObjectShape { Package: null } || IsStatic(bytes) || shape.IsDeeplyImmutable;

    private static bool IsStatic(byte[] value) =>
        JsonElement.Parse(value, ImageFormat.AnyDepth).TryGetProperty(ImageFormat.Static.EncodedUtf8Bytes, out _);

    // Only an immutable object that has been read already is sure to be complete.
    private bool IsKnownComplete(int id, Shape shape) => shape.IsDeeplyImmutable && _awaited?.Contains(id) != true;

    /// <summary>Keeps the shared objects in a removed field, since other fields may refer to them.</summary>
    private void KeepSharedObjectsOf(ReadOnlySpan<byte> value)
    {
        if (value.IndexOf("\"$id\""u8) < 0)
            return;

        foreach ((int id, JsonElement json) in new StoredGraph(JsonElement.Parse(value, ImageFormat.AnyDepth)).Objects)
            (_inRemovedFields ??= [])[id] = JsonMarshal.GetRawUtf8Value(json).ToArray();
    }

    /// <summary>
    /// Returns the object in the named static field. If the image also has its content, and this process's object
    /// differs from that, Reconcile returns a new object with the stored content.
    /// </summary>
    private object ReadStatic(ref JsonCursor json, Shape shape)
    {
        string name = json.GetString();
        object? instance = shape.Statics?.InstanceOf(name);
        json.Next();
        if (json.TryEnter(ImageFormat.Value.EncodedUtf8Bytes))
        {
            instance = format.Statics.Reconcile(name, instance, shape, json.Capture());
            json.Next();
        }

        json.Require(JsonTokenType.EndObject);
        MarkSharedOrIncomplete(instance ?? throw new SerializationException(
            $"The data is the static instance {name} of {shape.Type.DisplayName()}, which this build lacks. If it was "
            + "renamed, keep a field with the old name that refers to the new one."));
        return instance;
    }

    private object ReadFields(ref JsonCursor json, ObjectShape shape, object target, bool isReference)
    {
        Slot[] slots = shape.Slots;
        bool[]? isStored = null; // for each slot; null while the fields arrive in the order of the slots
        List<(int Slot, PendingCollection Collection)>? needComparers = null;
        List<(string Name, byte[] Json)>? unknown = null;
        PendingCollection? items = null;
        if (IsRow && !(_classesOfRow ??= []).Contains(shape))
            _classesOfRow.Add(shape);

        // slotsInOrder counts the leading fields that arrive in this build's order, and so need no lookup by name.
        // codeSlots counts the fields that hold code, which is left to the constructor.
        int slotsInOrder = 0, codeSlots = 0;
        for (; json.Token != JsonTokenType.EndObject; json.Next())
        {
            int index = slotsInOrder;
            if (isStored is null && slotsInOrder < slots.Length && json.TryEnter(slots[slotsInOrder].Utf8Name))
            {
                slotsInOrder++;
            }
            else if (shape.Collection is { } collection && IsAtMetadata(ref json))
            {
                // The class derives from a collection, whose elements follow the fields.
                CollectionContent content = ReadHeader(ref json, collection);
                content = content with { Items = ReadEntries(ref json, collection, out bool isOpen) };
                isOpen |= MayBeIncomplete(content.Comparer);
                items = new(collection, target, WithStableOrder(collection, content)) { IsOpen = isOpen };
                continue;
            }
            else
            {
                isStored ??= FlagFirst(slots.Length, slotsInOrder);
                index = EnterOrSkipField(ref json, shape, isStored, ref unknown);
            }

            if (index == ObjectShape.Dropped)
                continue;

            object? value = Read(ref json, slots[index], mayBeCode: true);

            // A slot with code counts as not stored, so that Initialize fills it. Clear its flag, and count it.
            if (value == FromConstructor)
                ((isStored ??= FlagFirst(slots.Length, slotsInOrder))[index], codeSlots) = (false, codeSlots + 1);
            else
                slots[index].Field.SetValue(target, value);

            if (_needsComparer is not null)
                (needComparers ??= []).Add((index, _needsComparer));

            _needsComparer = null;
        }

        int missing = isStored?.AsSpan().Count(false) ?? slots.Length - slotsInOrder;
        bool lacksMembers = missing > codeSlots; // this build has fields that the image does not mention
        if (shape.NeedsConstructor || needComparers is not null || missing > 0
            || shape.Callbacks?.OnDeserializing is not null)
        {
            Initialize(shape, target, isStored ?? FlagFirst(slots.Length, slotsInOrder), needComparers ?? []);
        }

        if (unknown is not null)
            RecordUnknown(unknown, shape, isStored!, lacksMembers ? target : null);

        if (shape.Collection is not null)
            BuildOrDefer(items ?? throw Mismatch(shape.Collection));

        if (shape.StoredInData.Length > 0)
            (_withFieldsInData ??= []).Add((target, shape));

        // A struct is copied into its holder, so its callback cannot wait.
        if (shape.Callbacks?.OnDeserialized is not null)
        {
            if (isReference)
                Completion.AddCallback(target, shape, lacksMembers);
            else
                shape.Callbacks.Complete(target, shape, format.Catalog, lacksMembers);
        }

        return target;

        static bool[] FlagFirst(int length, int count)
        {
            bool[] flags = new bool[length];
            flags.AsSpan(0, count).Fill(true);
            return flags;
        }
    }

    // The last argument is the object, if it lacks members.
    private void RecordUnknown(
        List<(string Name, byte[] Json)> unknown, ObjectShape shape, bool[] isStored, object? target)
    {
        IEnumerable<string> known = shape.Slots.Where((_, index) => isStored[index]).Select(slot => slot.StoredName);
        Changes.AddStoredNames(shape, known.Concat(unknown.Select(field => field.Name)));
        foreach (Slot missing in shape.Slots.Where((_, index) => target is not null && !isStored[index]))
        {
            foreach ((string name, byte[] stored) in unknown)
                Changes.AddReplaced(name, stored, missing, missing.Field.GetValue(target));
        }
    }

    /// <summary>
    /// Moves to a field's value, and returns the index of its slot. If this build ignores or lacks the field, skips the
    /// value and returns Dropped. In a row, a field that the class lacks is also added to the list.
    /// </summary>
    private int EnterOrSkipField(
        ref JsonCursor json, ObjectShape shape, bool[] isStored, ref List<(string Name, byte[] Json)>? unknown)
    {
        string name = json.GetString();
        json.Next();
        bool isKnown = shape.TryFind(name, out int index);
        if (isKnown && index != ObjectShape.Dropped)
        {
            MarkStoredOnce(isStored, index, shape, name);
            return index;
        }

        // Fail for these unknown names instead of dropping them, because the ImageAdapter may find a place for them.
        if (!isKnown && NeedsAdapter(shape, name))
        {
            throw ChangeCheck.Lacks(shape, name);
        }

        ReadOnlySpan<byte> value = json.Capture();

        // An unknown field that held data makes the read fail at the end, unless the application lets the type skip
        // such fields. That permission does not count for a third-party class (IsForeign).
        if (!isKnown && (!shape.SkipsUnknownMembers || shape.Package is { IsForeign: true }))
        {
            Changes.AddUnknown(shape, name, hasData: !ImageNotes.IsZero(value));
            if (IsRow)
                (unknown ??= []).Add((name, value.ToArray()));
        }

        KeepSharedObjectsOf(value);
        return ObjectShape.Dropped;
    }

    // Unexpected metadata, or an unknown field of a .NET type, suggests that the member had another type. A respelled
    // name is a slot's name in another convention, such as Total for _total.
    private bool NeedsAdapter(ObjectShape shape, string name) =>
        name.StartsWith('$')
        || (shape.Type.IsFramework() && !MayHaveHadMoreFields(shape.Type))
        || (!IsAdapted && shape.FindRespelled(name) is not null);

    private bool MayHaveHadMoreFields(Type type) =>
        type.IsAssignableTo(typeof(ITuple)) || (IsAdapted && FrameworkTypes.MayGainFields(type));

    private static void MarkStoredOnce(bool[] isStored, int index, ObjectShape shape, string name) =>
        isStored[index] = !isStored[index] ? true : throw ChangeCheck.Lacks(shape, name);

    // Runs a constructor for the fields that were not stored, and gives its comparers to the waiting collections.
    private void Initialize(
        ObjectShape shape, object target, bool[] isStored, List<(int Slot, PendingCollection Collection)> needComparers)
    {
        for (int i = 0; Absent is not null && i < isStored.Length; i++)
        {
            if (!isStored[i])
                Absent.Add(shape.Slots[i].Field);
        }

        // The predicate selects the stored values that the constructor may get. The result is what the constructor has
        // put into each slot.
        object?[] made = shape.Initializers.Run(target, isStored,
            value => _sharedOrIncomplete?.Contains(value) != true
                || format.Catalog.Of(value.GetType()).IsDeeplyImmutable);
        foreach ((int slot, PendingCollection collection) in needComparers)
        {
            object? comparer = CodeValues.ComparerOf(made[slot], format.Catalog);
            collection.Content = collection.Content with { Comparer = comparer };
        }
    }

    /// <summary>Reads a .NET type, such as Uri, that is stored as its parts.</summary>
    private object ReadParts(ref JsonCursor json, PartsShape shape)
    {
        if (shape.IsText)
            return shape.Join([Read(ref json, shape.Parts[0])]);

        json.Require(JsonTokenType.StartArray);
        object?[] parts = new object?[shape.Parts.Length];
        for (int i = 0; i < parts.Length; i++)
        {
            json.Next();
            parts[i] = Read(ref json, shape.Parts[i]);
        }

        json.Expect(JsonTokenType.EndArray);
        return shape.Join(parts);
    }

    /// <summary>
    /// Reads a collection's comparer and layout (such as an array's bounds), if any, and moves to its elements.
    /// </summary>
    private CollectionContent ReadHeader(ref JsonCursor json, CollectionShape shape)
    {
        CollectionContent header = default;
        if (json.TryEnter(ImageFormat.Comparer.EncodedUtf8Bytes))
        {
            header = header with
            {
                Comparer = Read(ref json, shape.Comparer
                    ?? throw new FormatException($"A {shape.Type.DisplayName()} has no comparer."), mayBeCode: true),
            };
            json.Next();
        }

        if (json.TryEnter(ImageFormat.Layout.EncodedUtf8Bytes))
        {
            header = header with { Layout = ReadNumbers(ref json) };
            json.Next();
        }

        return json.TryEnter(ImageFormat.Value.EncodedUtf8Bytes) ? header
            : throw Mismatch(shape);
    }

    private object ReadCollection(ref JsonCursor json, CollectionShape shape, CollectionContent header, int id)
    {
        if (json.Token == JsonTokenType.String && shape.Key.Type == typeof(byte) && shape.Value is null)
        {
            byte[] bytes = json.GetBytes(); // Base64
            if (shape.Type != typeof(byte[]))
                return Register(id, shape.Build(header with { Items = bytes.ToList() }));

            // For an empty array, Build decides between the shared instance and a new one.
            return Register(id, bytes.Length > 0 ? bytes : shape.Build(header with { Items = bytes }));
        }

        // A shared collection needs its shell before its elements are read, because they may refer to it. An open one
        // needs a shell because it is filled only at the end.
        object? shell = id != 0 && shape.CreateShell(header.Layout) is { } early ? Register(id, early) : null;
        CollectionContent content = header with { Items = ReadEntries(ref json, shape, out bool isOpen) };
        isOpen |= MayBeIncomplete(content.Comparer);
        content = WithStableOrder(shape, content);
        shell ??= isOpen ? shape.CreateShell(header.Layout) : null;
        if (shell is null)
            return Register(id, shape.Build(content));

        BuildOrDefer(new PendingCollection(shape, shell, content) { IsOpen = isOpen });
        return shell;
    }

    // A table must get its comparer before its keys. Otherwise those in one bucket would lose their stored order.
    private CollectionContent WithStableOrder(CollectionShape shape, CollectionContent content) =>
        _givesStableOrder
        && StableComparer.For(shape, content.Comparer, content.Items.Count / shape.ItemsPerElement) is { } stable
            ? content with { Comparer = stable } : content;

    /// <summary>
    /// Reads a collection's elements, which shape.Key describes. If shape.Value is set, they are pairs, and keys and
    /// values alternate in the result. isOpen means that the collection would compare something incomplete.
    /// </summary>
    private IList ReadEntries(ref JsonCursor json, CollectionShape shape, out bool isOpen)
    {
        json.Require(JsonTokenType.StartArray);
        IList items = shape.CreateBuffer();

        // A priority queue compares the second part of each pair.
        bool comparesValues = shape.Type.Is(typeof(PriorityQueue<,>));
        isOpen = false;
        while (json.Next() != JsonTokenType.EndArray)
        {
            if (shape.Value is not null)
            {
                json.Require(JsonTokenType.StartArray);
                json.Next();
            }

            int references = _incompleteReferences;
            object? key = Read(ref json, shape.Key);
            items.Add(key);
            if (shape.ComparesKeys && key is not null && IsCompletedByCallback(key, shape))
            {
                Completion.AddKey(key);
                isOpen = true;
            }

            isOpen |= !comparesValues && references != _incompleteReferences;
            if (shape.Value is not null)
            {
                json.Next();
                references = _incompleteReferences;
                items.Add(Read(ref json, shape.Value));
                isOpen |= comparesValues && references != _incompleteReferences;
                json.Expect(JsonTokenType.EndArray);
            }
        }

        isOpen &= shape.ComparesKeys;
        return items;
    }

    private bool IsCompletedByCallback(object key, CollectionShape shape) => shape.Key.Shape is not ScalarShape
        && format.Catalog.Of(key.GetType()) is ObjectShape { Callbacks.OnDeserialized: not null };

    private bool MayBeIncomplete(object? comparer) => comparer == FromConstructor
        || (comparer is not null && format.Catalog.Of(comparer.GetType()) is ObjectShape { IsDeeplyImmutable: false });

    private void BuildOrDefer(PendingCollection collection)
    {
        _needsComparer = collection.Content.Comparer == FromConstructor ? collection : null;
        if (!collection.IsOpen)
        {
            collection.Build();
            return;
        }

        _incompleteReferences++;
        MarkSharedOrIncomplete(collection.Shell);
        Completion.Add(collection);
    }
}
