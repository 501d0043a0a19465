using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>A field of a hash and its value.</summary>
internal readonly ref struct HashField
{
    public HashField(PackedElement name, PackedElement value)
    {
        Name = name;
        Value = value;
    }

    public PackedElement Name { get; }

    public PackedElement Value { get; }
}

/// <summary>
/// Enumerates the unexpired fields of a hash that is stored as a listpack or as a hash table. Modifying the hash
/// invalidates the cursor.
/// </summary>
internal ref struct HashCursor
{
    private readonly ListPack _pack;
    private readonly ElementTable<byte>? _table;
    private readonly FieldExpiries? _expiry;
    private readonly long _now;

    // Positions in the listpack, where fields and values alternate, or indexes in the table.
    private int _next;
    private int _current;

    public HashCursor(ListPack pack, FieldExpiries? expiry, long now)
    {
        _pack = pack;
        _next = pack.First;
        _expiry = expiry;
        _now = now;
    }

    public HashCursor(ElementTable<byte> table, FieldExpiries? expiry, long now)
    {
        _table = table;
        _expiry = expiry;
        _now = now;
    }

    public readonly PackedElement Field =>
        _table == null ? _pack[_current] : PackedElement.FromBytes(_table.KeyAt(_current));

    public readonly PackedElement Value =>
        _table == null ? _pack[_pack.Next(_current)] : PackedElement.FromBytes(_table.TextAt(_current));

    public bool MoveNext()
    {
        while (Step())
        {
            if (_expiry == null || !IsExpired())
                return true;
        }
        return false;
    }

    private bool Step()
    {
        _current = _next;
        if (_table != null)
            return _next++ < _table.Count;
        if (_current == ListPack.None)
            return false;
        _next = _pack.Next(_pack.Next(_current));
        return true;
    }

    private readonly bool IsExpired()
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        return _expiry!.IsExpired(Field.AsText(scratch), _now);
    }
}
