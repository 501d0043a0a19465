using System.Collections;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;

namespace Raft.Storage.Typed;

/// <summary>Reads one image into new objects. <see cref="ImageFormat"/> describes the JSON.</summary>
/// <remarks>
/// A shape says how this build stores a type. A place is where a value is declared, and a slot is a place that is a
/// field. A shell is an empty collection that others can refer to before it is filled.
/// </remarks>
/// <param name="format">The shapes of this build, which may differ from the writer's.</param>
/// <param name="passed">For a copy, <see cref="ImageWriter.Passed"/>; or <see cref="ImageAdapter.Passed"/>.</param>
internal sealed class ImageReader(ImageFormat format, List<object>? passed = null)
{
    // A placeholder for code, such as a comparer made from a lambda, that the holder's constructor will create.
    private static readonly object FromConstructor = new();

    // Most images need none of these collections.
    private Dictionary<int, object>? _objects;
    private HashSet<int>? _awaited; // referred to, but written after the root
    private Dictionary<int, byte[]>? _dropped; // first written in a field that this build has removed
    private HashSet<object>? _sharedOrIncomplete; // a constructor gets these only if they are immutable
    private GraphCompletion? _completion;
    private ChangeCheck? _changes;
    private JsonElement? _notes;

    // The collection just read, if its holder's constructor supplies its comparer. Complete sets this field, and
    // ReadFields takes and clears it.
    private PendingCollection? _needsComparer;

    // Counts references to objects that may be incomplete. A key that contains such a reference cannot be hashed or
    // compared yet. Its collection is then called open, and is filled at the end.
    private int _openReferences;

    public MemberPath Path { get; } = new();

    /// <summary>Whether the image comes from the <see cref="ImageAdapter"/>.</summary>
    public bool IsAdapted { get; init; }

    // False for a copy, which this process has just written in order to clone a value.
    private bool IsStoredImage => passed is null || IsAdapted;

    private GraphCompletion Completion => _completion ??= new GraphCompletion(format.Catalog);

    private ChangeCheck Changes => _changes ??= new ChangeCheck(format);

    public object? ReadAll(ref JsonCursor json, Place place)
    {
        json.Expect(JsonTokenType.StartArray);
        json.Next();
        object? root = Read(ref json, place);
        while (json.Next() != JsonTokenType.EndArray)
            ReadDeferred(ref json);

        // An object that is still missing may be stored inside a field that this build has removed.
        while (_awaited?.Count > 0)
        {
            JsonCursor dropped = new(_dropped?.GetValueOrDefault(_awaited.First())
                ?? throw new FormatException("The data refers to an object that it lacks."));
            dropped.Next();
            ReadDeferred(ref dropped);
        }

        Path.Start = null;
        _changes?.Verify(_notes, IsAdapted);
        _completion?.Run();
        return root;
    }

    private static SerializationException Mismatch(Shape shape) =>
        new($"The data is not a {shape.Type.DisplayName()}.");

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

    /// <summary>Reads an element after the root: either the notes, or an object that the writer has deferred.</summary>
    private void ReadDeferred(ref JsonCursor json)
    {
        json.Next();
        if (json.TryEnter(ImageFormat.Notes.EncodedUtf8Bytes))
        {
            ReadOnlySpan<byte> notes = json.Capture();

            // The notes matter only if this build's types differ from the writer's.
            _notes = (_changes, _dropped) is (null, null) ? null : JsonElement.Parse(notes);
            json.Expect(JsonTokenType.EndObject);
            return;
        }

        if (json.TryEnter(ImageFormat.Type.EncodedUtf8Bytes))
            json.Next(); // the reference has named the type

        int id = ReadId(ref json, ImageFormat.Id);
        if (_awaited?.Remove(id) == true)
        {
            Path.Start = _objects![id].GetType();
            ObjectShape shape = (ObjectShape)format.Catalog.WithoutConverter(Path.Start);
            ReadFields(ref json, shape, _objects[id], isReference: true);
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

    private object? Read(ref JsonCursor json, Place place, bool mayBeCode = false)
    {
        try
        {
            if (json.Token == JsonTokenType.Null && place.AllowsNull)
                return null;

            if (json.Token == JsonTokenType.StartArray)
                NoteKind(place, place.Shape);
            else if (place.Shape is ScalarShape { Aliases: not [] } aliased && !IsAdapted)
                Changes.AddAliased(aliased);

            object? value = json.Token == JsonTokenType.StartObject && (IsAdapted || place.Shape is not ConvertedShape)
                ? ReadWrapped(ref json, place) : ReadBare(ref json, place.Shape);
            return RejectMisplacedCode(value, mayBeCode);
        }
        catch (Exception) when (Path.Prepend(place.Name))
        {
            throw; // not reached: the filter only records the path
        }
    }

    // Only a field or a comparer may be left to a constructor.
    private static object? RejectMisplacedCode(object? value, bool mayBeCode) =>
        value != FromConstructor || mayBeCode ? value : throw new FormatException("No constructor sets it.");

    private object? ReadBare(ref JsonCursor json, Shape shape) => shape switch
    {
        ScalarShape scalar => scalar.Read(ref json),
        CollectionShape collection => ReadItems(ref json, collection, default, id: 0),
        ConvertedShape converted => converted.Read(json.Capture()),
        PartsShape parts => ReadParts(ref json, parts),
        RefusedShape refused => throw refused.Refusal,
        _ => throw new FormatException($"The data has a {json.Token}, which is not a {shape.Type.DisplayName()}."),
    };

    /// <summary>Reads a JSON object, which may begin with metadata such as "$type" and "$id".</summary>
    private object? ReadWrapped(ref JsonCursor json, Place place)
    {
        Shape shape = place.Shape;
        json.Next();
        if (shape is ObjectShape plain && json.Reader.ValueSpan is not [(byte)'$', ..])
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
        if (id != 0 && _dropped is not null && _objects?.GetValueOrDefault(id) is { } known)
        {
            // This object is inside a removed field, and has already been read for another reference. Skip its JSON.
            for (; json.Token != JsonTokenType.EndObject; json.Next())
            {
                json.Next();
                json.Capture();
            }

            _openReferences++;
            return known;
        }

        if (ReadId(ref json, ImageFormat.Reference) is not 0 and int reference)
            return Resolve(reference, shape, place);

        if (json.TryEnter(ImageFormat.Static.EncodedUtf8Bytes))
            return Register(id, ReadStatic(ref json, shape));

        if (!json.Reader.ValueSpan.SequenceEqual(ImageFormat.Comparer.EncodedUtf8Bytes))
            NoteKind(place, shape);

        object? value;
        if (json.TryEnter(ImageFormat.Code.EncodedUtf8Bytes))
            value = FindCode(json.GetString());
        else if (passed is not null && json.TryEnter(ImageFormat.Passed.EncodedUtf8Bytes))
            value = passed[json.Reader.GetInt32()];
        else if (json.TryEnter(ImageFormat.Json.EncodedUtf8Bytes))
            value = Register(id, format.Catalog.ReadJson(json.Capture(), shape.Type));
        else if (shape is FSharpShape emptied && json.Reader.ValueTextEquals(FSharpShape.EarlierField))
            value = Register(id, ReadEmptied(ref json, emptied));
        else if (IsAdapted && shape is ObjectShape { Collection: null } && json.Reader.ValueSpan is [(byte)'$', ..])
            value = Register(id, ReadIntoWrapper(ref json, shape));
        else if (shape is ObjectShape fields)
            return ReadFields(ref json, fields, Register(id, fields.CreateUninitialized()), place.IsReference);
        else if (shape is CollectionShape collection)
            value = ReadItems(ref json, collection, ReadHeader(ref json, collection), id);
        else if (json.TryEnter(ImageFormat.Value.EncodedUtf8Bytes))
            value = ReadBare(ref json, shape) is { } bare ? Register(id, bare) : null;
        else
            throw (shape as RefusedShape)?.Refusal ?? Mismatch(shape);

        json.Expect(JsonTokenType.EndObject);
        return value;
    }

    private Type ReadType(ref JsonCursor json, Place place) => IsStoredImage
        ? format.Catalog.Names.Resolve(json.GetString(), place.Type)
        : (Type)passed![int.Parse(json.GetString(), CultureInfo.InvariantCulture)]; // the image is a copy

    // Records a collection of another kind than its member's initializer. A copy comes from this build, and is exempt.
    private void NoteKind(Place place, Shape shape)
    {
        if (place is Slot slot && IsStoredImage && slot.NeedsInitialKind(shape))
            Changes.AddOtherKind(slot, shape);
    }

    private object ReadEmptied(ref JsonCursor json, FSharpShape shape)
    {
        json.Expect(JsonTokenType.Null);
        format.Warn($"Release 0.5.0 stored no elements of a {shape.Type.DisplayName()}, so it is read as empty.");
        return shape.Build(new CollectionContent(shape.CreateBuffer(), null, null));
    }

    private object ReadIntoWrapper(ref JsonCursor json, Shape shape) =>
        Sequences.ContentOf(shape, format.Catalog) is { } content
            ? Sequences.Create(shape.Type, ReadItems(ref json, content, ReadHeader(ref json, content), id: 0))
            : throw Mismatch(shape);

    private object FindCode(string origin) =>
        origin == CodeValues.FromConstructor ? FromConstructor : format.InitialCode(origin);

    private object Register(int id, object value)
    {
        if (id != 0)
        {
            (_objects ??= [])[id] = value;
            MarkSharedOrIncomplete(value);
        }

        return value;
    }

    private void MarkSharedOrIncomplete(object value) =>
        (_sharedOrIncomplete ??= new(ReferenceEqualityComparer.Instance)).Add(value);

    /// <summary>Returns the object with an id. One that comes later in the image is created empty for now.</summary>
    private object Resolve(int id, Shape shape, Place place)
    {
        if (_objects?.GetValueOrDefault(id) is not { } value)
        {
            // An object in a removed field is read at once, unless it is an ordinary mutable one, which can be
            // filled later.
            if (_dropped?.GetValueOrDefault(id) is { } bytes && (shape is not ObjectShape { Package: null }
                || IsStatic(bytes) || shape.IsDeeplyImmutable))
            {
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

        _openReferences += IsKnownComplete(id, shape) ? 0 : 1;
        return place.IsReference && place.Type.IsInstanceOfType(value) ? value
            : throw new FormatException($"The data is shared with a member of type {value.GetType().DisplayName()}.");

        static bool IsStatic(byte[] value) =>
            JsonElement.Parse(value, ImageFormat.AnyDepth).TryGetProperty(ImageFormat.Static.EncodedUtf8Bytes, out _);
    }

    // Only an immutable object that has been read already is sure to be complete.
    private bool IsKnownComplete(int id, Shape shape) => shape.IsDeeplyImmutable && _awaited?.Contains(id) != true;

    /// <summary>Keeps the shared objects in a removed field, since other fields may refer to them.</summary>
    private void KeepSharedObjectsOf(ReadOnlySpan<byte> value)
    {
        if (value.IndexOf("\"$id\""u8) < 0)
            return;

        foreach ((int id, JsonElement json) in new StoredGraph(JsonElement.Parse(value, ImageFormat.AnyDepth)).Objects)
            (_dropped ??= [])[id] = JsonMarshal.GetRawUtf8Value(json).ToArray();
    }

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
        bool[]? isStored = null; // null while the fields arrive in order
        List<(int Slot, PendingCollection Collection)>? needComparers = null;
        PendingCollection? items = null;
        int next = 0, codeSlots = 0; // how many slots arrived in order, and how many a constructor fills with code
        for (; json.Token != JsonTokenType.EndObject; json.Next())
        {
            int index = next;
            if (isStored is null && next < slots.Length && json.TryEnter(slots[next].Utf8Name))
            {
                next++;
            }
            else if (shape.Collection is { } collection && json.Reader.ValueSpan is [(byte)'$', ..])
            {
                CollectionContent content = ReadHeader(ref json, collection);
                content = content with { Items = ReadEntries(ref json, collection, out bool isOpen) };
                items = new(collection, target, content) { IsOpen = isOpen || IsOpen(content.Comparer) };
                continue;
            }
            else
            {
                index = FindSlot(ref json, shape, isStored ??= FlagFirst(slots.Length, next));
            }

            if (index == ObjectShape.Dropped)
                continue;

            object? value = Read(ref json, slots[index], mayBeCode: true);

            // A slot with code counts as not stored, so that Initialize fills it. Clear its flag, and count it.
            if (value == FromConstructor)
                ((isStored ??= FlagFirst(slots.Length, next))[index], codeSlots) = (false, codeSlots + 1);
            else
                slots[index].Field.SetValue(target, value);

            if (_needsComparer is not null)
                (needComparers ??= []).Add((index, _needsComparer));

            _needsComparer = null;
        }

        int missing = isStored?.AsSpan().Count(false) ?? slots.Length - next;
        bool lacksMembers = missing > codeSlots;
        if (shape.NeedsConstructor || needComparers is not null || missing > 0
            || shape.Callbacks?.OnDeserializing is not null)
        {
            Initialize(shape, target, isStored ?? FlagFirst(slots.Length, next), needComparers ?? []);
        }

        if (shape.Collection is not null)
            Complete(items ?? throw Mismatch(shape.Collection));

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

    /// <summary>Moves to the value of a field, or past it if it is dropped.</summary>
    private int FindSlot(ref JsonCursor json, ObjectShape shape, bool[] isStored)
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
        if (!isKnown && (!shape.SkipsUnknownMembers || shape.Package is { IsForeign: true }))
            Changes.AddUnknown(shape, name, hasData: !ImageNotes.IsZero(value));

        KeepSharedObjectsOf(value);
        return ObjectShape.Dropped;
    }

    private bool NeedsAdapter(ObjectShape shape, string name) =>
        name.StartsWith('$')
        || (shape.Type.IsFramework() && !shape.Type.IsAssignableTo(typeof(ITuple)))
        || (!IsAdapted && shape.FindRespelled(name) is not null);

    // Throws if two stored fields map to the same slot.
    private static void MarkStoredOnce(bool[] isStored, int index, ObjectShape shape, string name) =>
        isStored[index] = !isStored[index] ? true : throw ChangeCheck.Lacks(shape, name);

    private void Initialize(
        ObjectShape shape, object target, bool[] isStored, List<(int Slot, PendingCollection Collection)> needComparers)
    {
        object?[] made = shape.Initializers.Run(target, isStored,
            value => _sharedOrIncomplete?.Contains(value) != true
                || format.Catalog.Of(value.GetType()).IsDeeplyImmutable);
        foreach ((int slot, PendingCollection collection) in needComparers)
        {
            object? comparer = CodeValues.ComparerOf(made[slot], format.Catalog);
            collection.Content = collection.Content with { Comparer = comparer };
        }
    }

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

    /// <summary>Reads what precedes the elements of a collection, and moves to them.</summary>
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

    private object ReadItems(ref JsonCursor json, CollectionShape shape, CollectionContent header, int id)
    {
        if (json.Token == JsonTokenType.String && shape.Key.Type == typeof(byte) && shape.Value is null)
        {
            byte[] bytes = json.GetBytes();
            if (shape.Type != typeof(byte[]))
                return Register(id, shape.Build(header with { Items = bytes.ToList() }));

            return Register(id, bytes.Length > 0 ? bytes : shape.Build(header with { Items = bytes }));
        }

        // A shared collection needs its shell before its elements are read, because they may refer to it. An open one
        // needs a shell because it is filled only at the end.
        object? shell = id != 0 && shape.CreateShell(header.Layout) is { } early ? Register(id, early) : null;
        CollectionContent content = header with { Items = ReadEntries(ref json, shape, out bool isOpen) };
        isOpen |= IsOpen(content.Comparer);
        shell ??= isOpen ? shape.CreateShell(header.Layout) : null;
        if (shell is null)
            return Register(id, shape.Build(content));

        Complete(new PendingCollection(shape, shell, content) { IsOpen = isOpen });
        return shell;
    }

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

            int references = _openReferences;
            object? key = Read(ref json, shape.Key);
            items.Add(key);
            if (shape.ComparesKeys && key is not null && shape.Key.Shape is not ScalarShape
                && format.Catalog.Of(key.GetType()) is ObjectShape { Callbacks.OnDeserialized: not null })
            {
                Completion.AddKey(key);
                isOpen = true;
            }

            isOpen |= !comparesValues && references != _openReferences;
            if (shape.Value is not null)
            {
                json.Next();
                references = _openReferences;
                items.Add(Read(ref json, shape.Value));
                isOpen |= comparesValues && references != _openReferences;
                json.Expect(JsonTokenType.EndArray);
            }
        }

        isOpen &= shape.ComparesKeys;
        return items;
    }

    private bool IsOpen(object? comparer) => comparer == FromConstructor
        || (comparer is not null && format.Catalog.Of(comparer.GetType()) is ObjectShape { IsDeeplyImmutable: false });

    private void Complete(PendingCollection collection)
    {
        _needsComparer = collection.Content.Comparer == FromConstructor ? collection : null;
        if (!collection.IsOpen)
        {
            collection.Build();
            return;
        }

        _openReferences++;
        MarkSharedOrIncomplete(collection.Shell);
        Completion.Add(collection);
    }
}
