using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// The members of a small set in a listpack, which needs far less memory than a hash table (a tenth, for three
/// members). As in a <see cref="HashTable{TItem}"/>, a new member is appended and the last member fills the gap of a
/// removed one. Both encodings thus have the same order, so replicas pick the same random members even if their
/// encodings differ.
/// </summary>
internal struct MemberPack
{
    // Members up to this length are moved through a stack buffer.
    private const int MaxStackMemberLength = 64;

    private ListPack _pack;

    // The index and listpack position of the last lookup, cached because members are usually accessed in order.
    // _position is ListPack.None if nothing is cached.
    private int _index;
    private int _position;

    public MemberPack(ListPack pack)
    {
        _pack = pack;
        _position = ListPack.None;
    }

    public readonly ListPack Pack => _pack;

    public readonly int Count => _pack.Count;

    public PackedElement this[int index] => _pack[Seek(index)];

    /// <summary>If the listpack lies in a shared array, moves it to its own array.</summary>
    public void Detach() => _pack.Detach();

    public void TrimExcess() => _pack.TrimExcess();

    public readonly bool Contains(ReadOnlySpan<byte> member) => Find(member) != ListPack.None;

    /// <summary>Appends a member that is not yet in the set.</summary>
    public void Append(ReadOnlySpan<byte> member)
    {
        _pack.Append(PackedElement.FromText(member));
        _position = ListPack.None;
    }

    public bool Remove(ReadOnlySpan<byte> member)
    {
        int position = Find(member);
        if (position == ListPack.None)
            return false;
        RemovePosition(position);
        return true;
    }

    public void RemoveAt(int index) => RemovePosition(Seek(index));

    private readonly int Find(ReadOnlySpan<byte> member) => _pack.Find(PackedElement.FromText(member), _pack.First);

    /// <summary>Removes a member by moving the last one into its place.</summary>
    private void RemovePosition(int position)
    {
        int last = _pack.Last;
        if (position != last)
        {
            // Copy the member first, because its bytes lie in the listpack that Replace modifies.
            PackedElement moved = _pack[last];
            Span<byte> text = moved.Text.Length <= MaxStackMemberLength
                ? stackalloc byte[MaxStackMemberLength] : new byte[moved.Text.Length];
            moved.Text.CopyTo(text);
            _pack.Replace(position, moved.IsInteger
                ? new PackedElement(moved.Integer) : PackedElement.FromBytes(text[..moved.Text.Length]));
        }

        _pack.Remove(_pack.Last);
        _position = ListPack.None;
    }

    private int Seek(int index)
    {
        if (_position != ListPack.None && index == _index + 1)
            _position = _pack.Next(_position);
        else if (_position == ListPack.None || index != _index)
            _position = _pack.Seek(index);
        _index = index;
        return _position;
    }
}
