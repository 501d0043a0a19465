namespace Raft.Core;

/// <summary>
/// The configurations in the snapshot and the log. The latest takes effect as soon as its entry is appended, committed
/// or not (thesis, section 4.1), so truncating the log must restore an earlier one.
/// </summary>
internal sealed class ConfigurationHistory(long baseIndex, ClusterConfiguration configuration)
{
    private readonly List<(long Index, ClusterConfiguration Configuration)> _entries = [(baseIndex, configuration)];

    public ClusterConfiguration Latest => _entries[^1].Configuration;

    /// <summary>
    /// The configuration before <see cref="Latest"/>, or the latest itself if no earlier one is kept.
    /// </summary>
    public ClusterConfiguration Previous => _entries[^Math.Min(2, _entries.Count)].Configuration;

    public long LatestIndex => _entries[^1].Index;

    /// <summary>The lowest index that <see cref="At"/> accepts.</summary>
    public long BaseIndex => _entries[0].Index;

    public void Append(long index, ClusterConfiguration configuration)
    {
        Check.That(index > LatestIndex, "configuration indexes increase");
        _entries.Add((index, configuration));
    }

    /// <summary>Discards the configurations at and after an index.</summary>
    /// <returns>Whether <see cref="Latest"/> changed.</returns>
    public bool TruncateFrom(long index)
    {
        Check.That(index > BaseIndex, "entries covered by a snapshot are never truncated");
        return _entries.RemoveAll(entry => entry.Index >= index) > 0;
    }

    /// <summary>The configuration in effect when the log ended at an index.</summary>
    public ClusterConfiguration At(long index)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(index, BaseIndex);
        int position = _entries.Count - 1;
        while (_entries[position].Index > index)
            position--;

        return _entries[position].Configuration;
    }

    /// <summary>Discards the history before an index, keeping the configuration in effect at that index.</summary>
    public void CompactThrough(long index)
    {
        ClusterConfiguration atIndex = At(index);
        _entries.RemoveAll(entry => entry.Index <= index);
        _entries.Insert(0, (index, atIndex));
    }

    /// <summary>
    /// Restarts the history from an installed snapshot. Later configurations are kept if <paramref name="keepLater"/>
    /// is true.
    /// </summary>
    public void RestartFrom(long index, ClusterConfiguration atIndex, bool keepLater)
    {
        _entries.RemoveAll(entry => !keepLater || entry.Index <= index);
        _entries.Insert(0, (index, atIndex));
    }
}
