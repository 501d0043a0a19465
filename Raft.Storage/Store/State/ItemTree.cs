using System.Runtime.CompilerServices;

namespace Raft.Storage.Store;

/// <summary>A persistent B+ tree of items. An instance is a node, and stands for the tree below it.</summary>
/// <remarks>
/// Each change names an <i>owner</i>. It changes that owner's nodes in place, and copies all others. So a writer
/// freezes its tree just by choosing a new owner, and a series of changes between two snapshots copies each node once.
/// Any thread may read a frozen tree.
/// <para>
/// An inner node holds the first item of each child, and no other separators, so that a removed item is not kept alive.
/// Each node also has the heads of its items, so that a search rarely loads an item or its key from memory.
/// It also has their latest expiry, so that a scan skips any number of expired items in a few steps.
/// </para>
/// </remarks>
internal sealed class ItemTree<TOrder>
    where TOrder : struct, IItemOrder<TOrder>
{
    public static readonly ItemTree<TOrder> Empty = new(owner: null, items: [], children: null);

    private const int Capacity = 32;
    private const int SparseCount = Capacity / 4;

    private readonly object? _owner;
    private readonly ItemTree<TOrder>[]? _children; // null in a leaf
    private StoreItem[] _items; // shorter than Capacity only in a leaf that is the root
    private int _count;
    private int _sharedLength; // which all items share, at least
    private Heads _heads; // from that offset on
    private long _livesUntil; // the highest of all items below this node

    private ItemTree(object? owner, StoreItem[] items, ItemTree<TOrder>[]? children)
    {
        _owner = owner;
        _items = items;
        _children = children;
    }

    public StoreItem? First => _count == 0 ? null : _items[0];

    public StoreItem? Last => _count == 0 ? null : _children?[_count - 1].Last ?? _items[_count - 1];

    public StoreItem? Find(TOrder position)
    {
        ItemTree<TOrder> node = this;
        while (node._children is { } children)
            node = children[node.ChildFor(position)];

        int index = node.Search(position);
        return index >= 0 ? node._items[index] : null;
    }

    /// <summary>All items, in ascending order.</summary>
    public IEnumerable<StoreItem> All() => First is { } first ? From(TOrder.Of(first)) : [];

    /// <summary>The items at and after a position that have not expired by a time, in ascending order.</summary>
    public IEnumerable<StoreItem> From(TOrder position, long time = 0)
    {
        for (StoreItem? next = null; ; position = TOrder.Of(next))
        {
            ItemTree<TOrder> leaf = LeafFor(position, time, out next) ?? Empty;
            for (int index = leaf.CountBefore(position); index < leaf._count; index++)
            {
                if (leaf._items[index].LivesUntil > time)
                    yield return leaf._items[index];
            }

            if (next is null)
                yield break;
        }
    }

    /// <summary>The first item that <see cref="From"/> would give, if any.</summary>
    public StoreItem? FirstFrom(TOrder position, long time)
    {
        ItemTree<TOrder> leaf = LeafFor(position, time, out StoreItem? next) ?? Empty;
        int index = leaf.CountBefore(position);
        StoreItem? first = index < leaf._count ? leaf._items[index] : next;
        return first?.LivesUntil <= time ? From(position, time).FirstOrDefault() : first;
    }

    /// <summary>The items before a position that have not expired by a time, in descending order.</summary>
    public IEnumerable<StoreItem> Before(TOrder position, long time = 0)
    {
        while (First is { } first && position.CompareTo(first) > 0)
        {
            ItemTree<TOrder> node = this;
            while (node._livesUntil > time && node._children is { } children)
                node = children[node.CountBefore(position) - 1];

            for (int index = node.CountBefore(position) - 1; node._livesUntil > time && index >= 0; index--)
            {
                if (node._items[index].LivesUntil > time)
                    yield return node._items[index];
            }

            position = TOrder.Of(node._items[0]);
        }
    }

    /// <summary>Adds an item, or replaces the one at its position. Returns the new root.</summary>
    public ItemTree<TOrder> Set(StoreItem item, object owner, out StoreItem? former)
    {
        ItemTree<TOrder> root = OwnedBy(owner);
        if (root.Insert(TOrder.Of(item), item, isLastOfLevel: true, out former) is not { } sibling)
            return root;

        ItemTree<TOrder> parent = new(owner, new StoreItem[Capacity], new ItemTree<TOrder>[Capacity]);
        parent.InsertAt(0, root._items[0], root);
        parent.InsertAt(1, sibling._items[0], sibling);
        return parent;
    }

    /// <summary>Removes the item at a position, if there is one. Returns the new root.</summary>
    public ItemTree<TOrder> Remove(TOrder position, object owner, out StoreItem? former)
    {
        ItemTree<TOrder> root = OwnedBy(owner);
        former = root.Delete(position);
        while (root is { _count: 1, _children: { } children })
            root = children[0];

        return root._count == 0 ? Empty : root;
    }

    /// <summary>The index of the item at a position, or else the complement of the index where it would be.</summary>
    private int Search(TOrder position)
    {
        bool usesHeads = _count > 1 && _sharedLength >= 0 && position.SharedLength(_items[0]) >= _sharedLength;
        uint head = usesHeads ? position.Head(_sharedLength) : 0;
        int low = 0;
        int high = _count - 1;
        while (low <= high)
        {
            int middle = (low + high) >>> 1;
            bool headsDiffer = usesHeads && head != _heads[middle];
            int order = headsDiffer ? head.CompareTo(_heads[middle]) : position.CompareTo(_items[middle]);
            if (order == 0)
                return middle;

            if (order > 0)
                low = middle + 1;
            else
                high = middle - 1;
        }

        return ~low;
    }

    private int CountBefore(TOrder position)
    {
        int index = Search(position);
        return index >= 0 ? index : ~index;
    }

    private int ChildFor(TOrder position)
    {
        int index = Search(position);
        return index >= 0 ? index : Math.Max(~index - 1, 0);
    }

    /// <summary>
    /// Finds the leaf to which a position belongs, and the first item after that leaf. If all items of a node on the
    /// way have expired, returns null and the first item after that node.
    /// </summary>
    private ItemTree<TOrder>? LeafFor(TOrder position, long time, out StoreItem? next)
    {
        next = null;
        ItemTree<TOrder> node = this;
        while (node._livesUntil > time && node._children is { } children)
        {
            int index = node.ChildFor(position);
            if (index + 1 < node._count)
                next = node._items[index + 1];

            node = children[index];
        }

        return node._livesUntil > time ? node : null;
    }

    private ItemTree<TOrder> OwnedBy(object owner) => _owner == owner ? this
        : new(owner, _items.AsSpan().ToArray(), _children?.AsSpan().ToArray())
        {
            _count = _count,
            _sharedLength = _sharedLength,
            _heads = _heads,
            _livesUntil = _livesUntil,
        };

    private ItemTree<TOrder> OwnChild(int index)
    {
        if (_children![index]._owner != _owner)
            _children[index] = _children[index].OwnedBy(_owner!);

        return _children[index];
    }

    /// <returns>The new right sibling, if this node has split.</returns>
    private ItemTree<TOrder>? Insert(TOrder position, StoreItem item, bool isLastOfLevel, out StoreItem? former)
    {
        if (_children is null)
        {
            int found = Search(position);
            former = found >= 0 ? _items[found] : null;
            if (former is null)
                return InsertOrSplit(~found, item, child: null, isLastOfLevel);

            _items[found] = item;
            OnReplaced(former, item);
            return null;
        }

        int index = ChildFor(position);
        ItemTree<TOrder> child = OwnChild(index);
        ItemTree<TOrder>? sibling = child.Insert(position, item, isLastOfLevel && index == _count - 1, out former);
        UpdateFirstOf(index);
        OnReplaced(former, item);
        return sibling is null ? null : InsertOrSplit(index + 1, sibling._items[0], sibling, isLastOfLevel);
    }

    private ItemTree<TOrder>? InsertOrSplit(int index, StoreItem item, ItemTree<TOrder>? child, bool isLastOfLevel)
    {
        if (_count < Capacity)
        {
            InsertAt(index, item, child);
            return null;
        }

        // Items that arrive in order, as from a snapshot, leave full nodes behind.
        int kept = isLastOfLevel && index == Capacity ? Capacity : Capacity / 2;
        ItemTree<TOrder> sibling =
            new(_owner, new StoreItem[Capacity], _children is null ? null : new ItemTree<TOrder>[Capacity]);
        sibling.Append(this, from: kept);
        Truncate(kept);
        LowerLivesUntil();
        UpdateHeads(); // half of the items may share more
        if (index < kept)
            InsertAt(index, item, child);
        else
            sibling.InsertAt(index - kept, item, child);

        return sibling;
    }

    private StoreItem? Delete(TOrder position)
    {
        if (_children is null)
        {
            int found = Search(position);
            if (found < 0)
                return null;

            StoreItem item = _items[found];
            RemoveAt(found);
            OnReplaced(item, null);
            return item;
        }

        int index = ChildFor(position);
        ItemTree<TOrder> child = OwnChild(index);
        StoreItem? former = child.Delete(position);
        OnReplaced(former, null);
        if (child._count == 0)
        {
            RemoveAt(index);
            return former;
        }

        UpdateFirstOf(index);
        if (child._count < SparseCount && !TryMergeWithNext(index))
            TryMergeWithNext(index - 1);

        return former;
    }

    private bool TryMergeWithNext(int index)
    {
        if (index < 0 || index + 1 == _count || _children![index]._count + _children[index + 1]._count > Capacity)
            return false;

        OwnChild(index).Append(_children[index + 1], from: 0);
        RemoveAt(index + 1);
        return true;
    }

    // A needless store would make the garbage collector scan this node again.
    private void UpdateFirstOf(int index)
    {
        if (ReferenceEquals(_items[index], _children![index]._items[0]))
            return;

        _items[index] = _children[index]._items[0];
        UpdateHead(index);
    }

    private void OnReplaced(StoreItem? former, StoreItem? item)
    {
        if (item?.LivesUntil >= _livesUntil)
            _livesUntil = item.LivesUntil;
        else if (TOrder.SkipsExpired && former?.LivesUntil == _livesUntil)
            LowerLivesUntil();
    }

    // The former value is an upper bound, so the search usually ends at the first item.
    private void LowerLivesUntil()
    {
        long latest = 0;
        for (int index = 0; index < _count && latest < _livesUntil; index++)
            latest = Math.Max(latest, _children?[index]._livesUntil ?? _items[index].LivesUntil);

        _livesUntil = latest;
    }

    private void UpdateHead(int index)
    {
        TOrder position = TOrder.Of(_items[index]);
        if (_count == 1 || position.SharedLength(_items[index == 0 ? 1 : 0]) < _sharedLength)
            UpdateHeads();
        else if (_sharedLength >= 0)
            _heads[index] = position.Head(_sharedLength);
    }

    private void UpdateHeads()
    {
        _sharedLength = _count == 0 ? -1 : TOrder.Of(_items[0]).SharedLength(_items[_count - 1]);
        for (int index = 0; index < _count && _sharedLength >= 0; index++)
            _heads[index] = TOrder.Of(_items[index]).Head(_sharedLength);
    }

    private void InsertAt(int index, StoreItem item, ItemTree<TOrder>? child)
    {
        if (_count == _items.Length)
            Array.Resize(ref _items, Math.Max(4, 2 * _count));

        _items.AsSpan(index.._count).CopyTo(_items.AsSpan(index + 1));
        _items[index] = item;
        _children?.AsSpan(index.._count).CopyTo(_children.AsSpan(index + 1));
        _children?[index] = child!;
        _heads[index.._count].CopyTo(_heads[(index + 1)..]);
        _count++;
        _livesUntil = Math.Max(_livesUntil, child?._livesUntil ?? item.LivesUntil);
        UpdateHead(index);
    }

    private void RemoveAt(int index)
    {
        _items.AsSpan((index + 1).._count).CopyTo(_items.AsSpan(index));
        _children?.AsSpan((index + 1).._count).CopyTo(_children.AsSpan(index));
        _heads[(index + 1).._count].CopyTo(_heads[index..]);
        Truncate(_count - 1);
    }

    private void Append(ItemTree<TOrder> source, int from)
    {
        source._items.AsSpan(from..source._count).CopyTo(_items.AsSpan(_count));
        source._children?.AsSpan(from..source._count).CopyTo(_children.AsSpan(_count));
        _count += source._count - from;
        _livesUntil = Math.Max(_livesUntil, source._livesUntil);
        LowerLivesUntil();
        UpdateHeads();
    }

    private void Truncate(int count)
    {
        _items.AsSpan(count.._count).Clear();
        _children?.AsSpan(count.._count).Clear();
        _count = count;
    }

    [InlineArray(Capacity)]
    private struct Heads
    {
        private uint _first;
    }
}
