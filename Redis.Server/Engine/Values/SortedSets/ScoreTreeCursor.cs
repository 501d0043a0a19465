namespace Redis.Server.Engine.Values;

/// <summary>A bidirectional cursor in a <see cref="ScoreTree"/>. Modifying the tree invalidates it.</summary>
internal struct ScoreTreeCursor
{
    private ScoreTreeLeaf? _leaf;
    private int _index;

    public ScoreTreeCursor(ScoreTreeLeaf leaf, int index)
    {
        _leaf = leaf;
        _index = index;
    }

    public readonly double Score => _leaf![_index].Score;

    public readonly ReadOnlySpan<byte> Member => _leaf!.MemberAt(_index);

    public readonly ref ScoredAddress Entry => ref _leaf![_index];

    public void MoveNext()
    {
        if (++_index < _leaf!.Count)
            return;
        _leaf = _leaf.Next;
        _index = 0;
    }

    public void MovePrevious()
    {
        if (--_index >= 0)
            return;
        _leaf = _leaf!.Previous;
        _index = (_leaf?.Count ?? 0) - 1;
    }
}
