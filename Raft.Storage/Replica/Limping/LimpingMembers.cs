namespace Raft.Storage.Limping;

/// <summary>
/// The members that recent verdicts have found limping. Operators see them, and a slow leader does not choose one as
/// its successor. Changed under the consensus lock.
/// </summary>
internal sealed class LimpingMembers
{
    // A member stays listed for this long, so that a fault that comes and goes gives one warning.
    private static readonly TimeSpan Retention = TimeSpan.FromSeconds(10);

    private readonly Dictionary<int, Entry> _entries = [];
    private volatile LimpingMember[] _current = [];

    /// <summary>In the order of their ids. Thread-safe.</summary>
    public IReadOnlyList<LimpingMember> Current => _current;

    public bool Contains(int node) => _entries.ContainsKey(node);

    public void Add(LimpingMember member, TimeSpan now)
    {
        bool isUnchanged = _entries.TryGetValue(member.NodeId, out Entry known) && known.Member == member;
        _entries[member.NodeId] = new Entry(member, now);
        if (!isUnchanged)
            Publish();
    }

    public void Expire(TimeSpan now)
    {
        foreach ((int node, Entry entry) in _entries)
        {
            if (now - entry.LastFoundAt > Retention)
            {
                _entries.Remove(node);
                Publish();
            }
        }
    }

    private void Publish() =>
        _current = [.. _entries.Values.Select(entry => entry.Member).OrderBy(member => member.NodeId)];

    private readonly record struct Entry(LimpingMember Member, TimeSpan LastFoundAt);
}
