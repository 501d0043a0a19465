using Redis.Server.Engine.Store;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Finds, during the oracle's replay, the first entry after a given index that changes one of some keys.
/// </summary>
internal sealed class KeyChanges(OracleEngine engine)
{
    private readonly PriorityQueue<Probe, long> _future = new();
    private readonly List<Probe> _active = [];

    /// <summary>Looks at the entries after <paramref name="from"/>, up to <paramref name="until"/>.</summary>
    public Probe Add(int database, byte[][] keys, long from, long until)
    {
        Probe probe = new(database, keys, until);
        _future.Enqueue(probe, from);
        return probe;
    }

    /// <summary>The oracle has applied an entry.</summary>
    public void OnApplied()
    {
        Databases databases = engine.Context.Databases;
        long index = engine.Last.Index;
        for (int i = _active.Count - 1; i >= 0; i--)
        {
            Probe probe = _active[i];
            if (probe.Watches.IsDirty)
                probe.ChangedAt = index;

            if (probe.Watches.IsDirty || index >= probe.Until)
            {
                databases.Unwatch(probe.Watches);
                _active.RemoveAt(i);
            }
        }

        while (_future.TryPeek(out Probe? probe, out long from) && from <= index)
        {
            _active.Add(_future.Dequeue());
            foreach (byte[] key in probe.Keys)
                databases.Watch(databases[probe.Database], key, probe.Watches);

            probe.ExpiresAt = probe.Watches.EarliestExpiry;
        }
    }

    /// <summary>Some keys, and what became of them.</summary>
    internal sealed record Probe(int Database, byte[][] Keys, long Until)
    {
        public WatchSet Watches { get; } = new();

        /// <summary>The index of the first change.</summary>
        public long ChangedAt { get; set; } = long.MaxValue;

        /// <summary>The cluster time at which the first of them was to expire.</summary>
        public long ExpiresAt { get; set; } = long.MaxValue;
    }
}
