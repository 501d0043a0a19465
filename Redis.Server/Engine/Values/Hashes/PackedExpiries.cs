using System.Runtime.InteropServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// The expiry times of a hash that is stored as a listpack. They refer to fields by position, and are one range of
/// bytes, which can lie in the key's record. This class imitates the order and the sizes of an
/// <see cref="ExpiryTable"/>. Like that table, it orders times as doubles, which matters only for absurd ones.
/// </summary>
/// <remarks>The bytes are a Header, all positions (2 bytes each), and all times (8 bytes each).</remarks>
internal sealed class PackedExpiries : FieldExpiries
{
    /// <summary>The most fields of a hash with packed expiries, because searches are linear.</summary>
    public const int MaxFields = 512;

    /// <summary>The largest listpack of such a hash. It leaves a margin, because a position must fit 16 bits.</summary>
    public const int MaxPackBytes = 60 * 1024;

    private const int HeaderBytes = 8;
    private const int EntryBytes = sizeof(ushort) + sizeof(long);
    private const int FirstCapacity = 64;
    private const int MaxDoubledCapacity = 512;

    private readonly HashValue _hash;
    private byte[] _array;
    private int _start; // positive only in a record
    private int _count;
    private int _lastFound = ListPack.None;
    private byte[]? _digits;

    public PackedExpiries(HashValue hash)
        : this(hash, new byte[FirstCapacity], start: 0, HeaderBytes) => Imitated.Shape = TableShape.Empty;

    /// <summary>Reads and modifies a copy of <see cref="Bytes"/> in place.</summary>
    public PackedExpiries(HashValue hash, byte[] array, int start, int length)
    {
        _hash = hash;
        _array = array;
        _start = start;
        _count = CountIn(length);
    }

    /// <summary>What the sizes of a table with the same history depend on.</summary>
    private struct Header
    {
        public TableShape Shape;
        public int NameBytes;
    }

    public override int Count => _count;

    public override long Earliest => EarliestIn(Bytes);

    public Span<byte> Bytes => _array.AsSpan(_start, SizeOf(_count));

    protected override long NominalTableBytes => Imitated.Shape.NominalBytes;

    protected override long NameBytes => Imitated.NameBytes;

    private bool IsInRecord => _start > 0;

    private ref Header Imitated => ref MemoryMarshal.AsRef<Header>(Bytes);

    private Span<ushort> Positions =>
        MemoryMarshal.Cast<byte, ushort>(_array.AsSpan(_start + HeaderBytes, _count * sizeof(ushort)));

    private Span<long> Times => TimesIn(Bytes);

    public static int SizeOf(int count) => HeaderBytes + (count * EntryBytes);

    /// <summary>Reads <see cref="Earliest"/> from <see cref="Bytes"/>, without an object.</summary>
    public static long EarliestIn(Span<byte> bytes)
    {
        long earliest = long.MaxValue;
        foreach (long time in TimesIn(bytes))
            earliest = Math.Min(earliest, time);
        return (long)(double)earliest;
    }

    /// <summary>Packs a table. Returns null if it names a field that the hash lacks, as a damaged file may.</summary>
    public static PackedExpiries? From(ExpiryTable table, HashValue hash)
    {
        PackedExpiries packed = new(hash);
        for (int index = 0; index < table.Count; index++)
        {
            if (!packed.TrySet(table.NameAt(index), table.TimeAt(index)))
                return null;
        }

        packed.Imitated.Shape = table.Shape;
        return packed;
    }

    public ExpiryTable ToTable()
    {
        ExpiryTable table = ExpiryTable.CopyOf(this);
        table.Reshape(Imitated.Shape);
        return table;
    }

    /// <summary>Returns a copy for a hash with the same listpack. It has the shape of a newly built table.</summary>
    public PackedExpiries CloneFor(HashValue hash)
    {
        PackedExpiries clone = new(hash, Bytes.ToArray(), start: 0, Bytes.Length);
        TableShape shape = TableShape.Empty;
        for (int count = 1; count <= _count; count++)
            shape = shape.AfterAdd(count);
        clone.Imitated.Shape = shape;
        return clone;
    }

    public override ReadOnlySpan<byte> NameAt(int index)
    {
        _lastFound = Positions[index];
        PackedElement name = _hash.Elements[_lastFound];
        return name.IsInteger ? name.AsText(_digits ??= new byte[Numbers.MaxIntegerLength]) : name.Text;
    }

    public override long TimeAt(int index) => Times[index];

    public override long TimeOf(ReadOnlySpan<byte> name)
    {
        int index = IndexOf(Find(name));
        return index < 0 ? -1 : Times[index];
    }

    /// <summary>
    /// Returns a field's position in the listpack, or ListPack.None. A command looks up each field several times, and
    /// often names the fields in their stored order, so the last match and its successor are tried first.
    /// </summary>
    public int Find(ReadOnlySpan<byte> name)
    {
        ListPack pack = _hash.Elements;
        PackedElement wanted = _hash.AsStored(name);
        for (int tries = 0; tries < 2 && _lastFound != ListPack.None; tries++)
        {
            if (pack[_lastFound].Equals(wanted))
                return _lastFound;
            _lastFound = pack.Next(pack.Next(_lastFound));
        }

        _lastFound = pack.Find(wanted, pack.First, skip: 1);
        return _lastFound;
    }

    /// <summary>Sets a field's expiry. Returns false if the hash has no such field.</summary>
    public bool TrySet(ReadOnlySpan<byte> name, long time)
    {
        int position = Find(name);
        if (position == ListPack.None)
            return false;
        int index = IndexOf(position);
        if (index < 0)
            index = Append(position, name);
        Times[index] = time;
        return true;
    }

    public override bool Remove(ReadOnlySpan<byte> name)
    {
        int index = IndexOf(Find(name));
        if (index < 0)
            return false;
        Span<long> times = Times;
        times[index] = times[^1];
        Positions[index] = Positions[^1];
        _count--;
        times[..^1].CopyTo(Times);

        ref Header imitated = ref Imitated;
        imitated.Shape = imitated.Shape.AfterRemove(_count);
        imitated.NameBytes -= ElementBlocks.SizeOf(name, text: []);
        return true;
    }

    public override int CountExpired(long now)
    {
        int count = 0;
        foreach (long time in Times)
            count += (double)time < now ? 1 : 0;
        return count;
    }

    /// <summary>Returns the indexes of the expired names, by time and then by name.</summary>
    /// <param name="now">The present time.</param>
    /// <param name="buffer">Has space for all indexes.</param>
    public Span<ushort> SortExpired(long now, Span<ushort> buffer)
    {
        int count = 0;
        for (ushort index = 0; index < _count; index++)
        {
            if ((long)(double)TimeAt(index) >= now)
                continue;
            int rank = RankAmong(buffer[..count], index);
            buffer[rank..count].CopyTo(buffer[(rank + 1)..]);
            buffer[rank] = index;
            count++;
        }

        return buffer[..count];
    }

    /// <summary>Follows the listpack after the field at a position was added, or has changed its size.</summary>
    public void OnFieldWritten(int position, int growth)
    {
        _lastFound = position;
        if (growth == 0)
            return;
        foreach (ref ushort other in Positions)
        {
            if (other > position)
                other = checked((ushort)(other + growth));
        }
    }

    /// <summary>Follows the listpack after it has lost a field, which had no expiry.</summary>
    public void OnFieldRemoved(int position, int bytes)
    {
        OnFieldWritten(position, -bytes);
        _lastFound = ListPack.None;
    }

    /// <summary>Follows the listpack after its last field, of this many bytes, has moved to an earlier place.</summary>
    public void OnLastFieldMoved(int from, int to, int bytes)
    {
        foreach (ref ushort position in Positions)
        {
            if (position == from)
                position = (ushort)to;
            else if (position >= to)
                position += (ushort)bytes;
        }

        _lastFound = ListPack.None;
    }

    public override void TrimExcess()
    {
        int size = Bytes.Length;
        if (!IsInRecord && _array.Length > size + (size / 5) + (2 * FirstCapacity))
            MoveToOwnArray(size);
    }

    public void DetachFromRecord()
    {
        if (IsInRecord)
            MoveToOwnArray(Bytes.Length);
    }

    private static int CountIn(int length) => (length - HeaderBytes) / EntryBytes;

    private static Span<long> TimesIn(Span<byte> bytes) =>
        MemoryMarshal.Cast<byte, long>(bytes[^(CountIn(bytes.Length) * sizeof(long))..]);

    private int IndexOf(int position) => position == ListPack.None ? -1 : Positions.IndexOf((ushort)position);

    /// <summary>Adds an entry whose time the caller sets, and returns its index.</summary>
    private int Append(int position, ReadOnlySpan<byte> name)
    {
        int size = SizeOf(_count + 1);
        if (IsInRecord || size > _array.Length)
            MoveToOwnArray(size <= MaxDoubledCapacity ? Math.Min(2 * size, MaxDoubledCapacity) : size + (size / 8));
        Span<long> times = Times;
        _count++;
        times.CopyTo(Times);
        Positions[^1] = checked((ushort)position);

        ref Header imitated = ref Imitated;
        imitated.Shape = imitated.Shape.AfterAdd(_count);
        imitated.NameBytes += ElementBlocks.SizeOf(name, text: []);
        return _count - 1;
    }

    /// <summary>Counts the sorted entries that expire before the one at an index.</summary>
    private int RankAmong(ReadOnlySpan<ushort> sorted, int index)
    {
        ReadOnlySpan<long> times = Times;
        ReadOnlySpan<byte> name = _hash.Elements[Positions[index]].AsText(stackalloc byte[Numbers.MaxIntegerLength]);
        int low = 0, high = sorted.Length;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (ScoreEntry.Compare(times[sorted[middle]], NameAt(sorted[middle]), times[index], name) < 0)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    private void MoveToOwnArray(int capacity)
    {
        byte[] own = new byte[capacity];
        Bytes.CopyTo(own);
        _array = own;
        _start = 0;
    }
}
