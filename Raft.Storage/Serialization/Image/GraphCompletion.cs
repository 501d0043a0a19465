namespace Raft.Storage.Serialization;

/// <summary>
/// A collection that is being deserialized. Its elements (Content) have been read but not added yet, and other objects
/// may already refer to it.
/// </summary>
internal sealed class PendingCollection(CollectionShape shape, object shell, CollectionContent content)
{
    /// <summary>The instance that the others refer to. It is empty until it is built.</summary>
    public object Shell => shell;

    public CollectionContent Content { get; set; } = content;

    /// <summary>
    /// Whether Build must wait until all objects are read, because its keys or its comparer may be incomplete.
    /// </summary>
    public bool IsOpen { get; init; }

    /// <summary>Builds a new collection, and overwrites the shell with it. It can be called again.</summary>
    public void Build() => shape.Move(shape.Build(Content), shell);
}

/// <summary>
/// The last step of deserializing an object graph. In a cycle, a set may be read before the fields of its keys are, and
/// would then hash them wrongly. The <see cref="ImageReader"/> therefore registers such collections and the
/// OnDeserialized callbacks here, and calls Run once all objects exist.
/// </summary>
internal sealed class GraphCompletion(ShapeCatalog catalog)
{
    private readonly List<PendingCollection> _pending = [];
    private readonly List<(object Target, ObjectShape Shape, bool LacksMembers)> _callbacks = [];
    private HashSet<object>? _keys; // the objects that serve as keys and have an OnDeserialized callback

    public void Add(PendingCollection collection) => _pending.Add(collection);

    /// <summary>
    /// Defers an object's OnDeserialized. lacksMembers means that its class has gained members since it was stored.
    /// </summary>
    public void AddCallback(object target, ObjectShape shape, bool lacksMembers) =>
        _callbacks.Add((target, shape, lacksMembers));

    /// <summary>Marks an object as a collection's key, whose callback must run before the final build.</summary>
    public void AddKey(object key) => (_keys ??= new(ReferenceEqualityComparer.Instance)).Add(key);

    /// <summary>
    /// Builds the pending collections, and runs the OnDeserialized callbacks. A key's hash may depend on another
    /// pending collection, or on the key's own callback. If either is possible, all collections are first built
    /// provisionally, and then again after the keys' callbacks. The other callbacks run last.
    /// </summary>
    public void Run()
    {
        bool needsProvisionalBuild = _pending.Count > 1 || _keys is not null;
        List<PendingCollection> provisional = needsProvisionalBuild ? _pending : [];
        foreach (PendingCollection collection in provisional)
        {
            try
            {
                collection.Build();
            }
            catch (Exception exception) when (exception is not OutOfMemoryException)
            {
                // A key may still be incomplete. Any other failure recurs when the collection is built again below.
            }
        }

        RunCallbacks(ofKeys: true);
        _pending.ForEach(static collection => collection.Build());
        RunCallbacks(ofKeys: false);
    }

    private void RunCallbacks(bool ofKeys)
    {
        foreach ((object target, ObjectShape shape, bool lacksMembers) in _callbacks)
        {
            bool isKey = _keys?.Contains(target) == true;
            if (isKey == ofKeys)
                shape.Callbacks!.Complete(target, shape, catalog, lacksMembers);
        }
    }
}
