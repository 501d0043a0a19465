using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A bidirectional cursor over a sorted set in either encoding: a listpack of alternating members and scores, or a
/// tree. Modifying the set invalidates it.
/// </summary>
internal ref struct SortedSetCursor
{
    private readonly SortedSetPack _pack;
    private readonly bool _isPacked;
    private int _position;
    private ScoreTreeCursor _entry;

    public SortedSetCursor(SortedSetPack pack, int position)
    {
        _pack = pack;
        _position = position;
        _isPacked = true;
    }

    public SortedSetCursor(ScoreTreeCursor entry) => _entry = entry;

    public readonly PackedElement Member => _isPacked ? _pack.Pack[_position] : PackedElement.FromBytes(_entry.Member);

    public readonly double Score => _isPacked ? _pack.ScoreAt(_position) : _entry.Score;

    public void MoveNext()
    {
        if (_isPacked)
            _position = _pack.Next(_position);
        else
            _entry.MoveNext();
    }

    public void MovePrevious()
    {
        if (!_isPacked)
        {
            _entry.MovePrevious();
            return;
        }
        int previousScorePosition = _pack.Pack.Previous(_position);
        _position = previousScorePosition == ListPack.None
            ? ListPack.None : _pack.Pack.Previous(previousScorePosition);
    }
}
