namespace Raft.Core;

/// <summary>
/// An in-memory log for tests, simulations and experiments. Nothing survives the process, so a server that uses it must
/// never be restarted under the same id.
/// </summary>
public sealed class MemoryLog : IRaftLog
{
    private LogEntry[] _entries = new LogEntry[16];
    // The array position of the oldest entry. Compaction advances it.
    private int _first;
    private int _count;

    /// <inheritdoc/>
    public EntryId Base { get; private set; }

    /// <inheritdoc/>
    public EntryId Last => _count == 0 ? Base : _entries[_first + _count - 1].Id;

    /// <inheritdoc/>
    public long TermAt(long index) => index == Base.Index ? Base.Term : _entries[SlotOf(index)].Term;

    /// <inheritdoc/>
    public ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes)
    {
        int slot = SlotOf(first);
        int available = Math.Min(_first + _count - slot, maxCount);
        int count = 0;
        long bytes = 0;
        while (count < available)
        {
            bytes += _entries[slot + count].Payload.Length;
            if (count > 0 && bytes > maxBytes)
                break;

            count++;
        }

        return _entries.AsMemory(slot, count);
    }

    /// <inheritdoc/>
    public void Append(in LogEntry entry)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(entry.Index, Last.Index + 1, nameof(entry));
        if (_first + _count == _entries.Length)
            EnsureCapacity();

        _entries[_first + _count++] = entry;
    }

    /// <inheritdoc/>
    public void TruncateFrom(long index)
    {
        int slot = SlotOf(index);
        Array.Clear(_entries, slot, _first + _count - slot);
        _count = slot - _first;
    }

    /// <inheritdoc/>
    public void CompactThrough(EntryId through)
    {
        if (through == Base)
            return;

        int discarded = SlotOf(through.Index) - _first + 1;
        Array.Clear(_entries, _first, discarded);
        _first += discarded;
        _count -= discarded;
        Base = through;
    }

    /// <inheritdoc/>
    public void ResetTo(EntryId snapshot)
    {
        Array.Clear(_entries, _first, _count);
        _first = 0;
        _count = 0;
        Base = snapshot;
    }

    /// <summary>The entry at an index. The reference is valid until the log changes.</summary>
    internal ref readonly LogEntry At(long index) => ref _entries[SlotOf(index)];

    private int SlotOf(long index)
    {
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(index, Base.Index);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(index, Base.Index + _count);
        return _first + (int)(index - Base.Index - 1);
    }

    /// <summary>Moves the entries to the front of the array, doubling the array if it is more than half full.</summary>
    private void EnsureCapacity()
    {
        LogEntry[] target = _count > _entries.Length / 2 ? new LogEntry[_entries.Length * 2] : _entries;
        Array.Copy(_entries, _first, target, 0, _count);
        if (ReferenceEquals(target, _entries))
            Array.Clear(_entries, _count, _entries.Length - _count);

        _entries = target;
        _first = 0;
    }
}
