using System.Collections.Immutable;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Finds out whether a state holds an object. That may take a search of the whole state, which goes only as far as the
/// questions so far have needed. The state must not change meanwhile.
/// </summary>
internal sealed class HeldObjects
{
    private readonly ShapeCatalog _catalog;
    private readonly HashSet<object> _found = new(ReferenceEqualityComparer.Instance);
    private readonly Queue<object> _unsearched = new();

    public HeldObjects(ShapeCatalog catalog, object? state)
    {
        _catalog = catalog;
        Add(state);
    }

    public bool Contains(object value)
    {
        while (!_found.Contains(value) && _unsearched.TryDequeue(out object? next))
            Search(next, _catalog.WithoutConverter(next.GetType()));

        return _found.Contains(value);
    }

    private void Add(object? value)
    {
        if (value is not null && !_catalog.Of(value.GetType()).IsDeeplyImmutable && _found.Add(value))
            _unsearched.Enqueue(value);
    }

    private void Search(object holder, Shape shape)
    {
        if (shape is PartsShape wrapper && shape.Type.Is(typeof(ImmutableArray<>)))
            Add(wrapper.Split(holder)[0]);

        foreach (Slot slot in (shape as ObjectShape)?.Slots ?? [])
        {
            if (slot.Shape is not ScalarShape)
                Add(slot.Field.GetValue(holder));
        }

        CollectionShape? collection = (shape as ObjectShape)?.Collection ?? shape as CollectionShape;
        if (collection is null or { Key.Shape: ScalarShape, Value: null or { Shape: ScalarShape } })
            return;

        foreach ((object? key, object? item) in collection.Entries(holder))
        {
            Add(key);
            Add(item);
        }
    }
}
