using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Tracking;

/// <summary>
/// The state of CLIENT TRACKING BCAST: the registered prefixes, and the matching keys that changed since the last
/// broadcast.
/// </summary>
internal sealed class BroadcastPrefixes
{
    private readonly SortedDictionary<byte[], Listeners> _prefixes = new(ByteOrder.Instance);

    private sealed class Listeners
    {
        public HashSet<ClientTracker> Trackers { get; } = [];

        /// <summary>Maps each changed key to the client that last changed it, for NOLOOP.</summary>
        public SortedDictionary<byte[], ISubscriber?> Changed { get; } = new(ByteOrder.Instance);
    }

    public int Count => _prefixes.Count;

    /// <summary>Whether any invalidations are pending.</summary>
    public bool HasChanged { get; private set; }

    public void Add(ClientTracker tracker, byte[] prefix)
    {
        tracker.Prefixes.Add(prefix);
        tracker.PrefixBytes += HeapSize.Array(prefix.Length);
        if (!_prefixes.TryGetValue(prefix, out Listeners? listeners))
        {
            listeners = new Listeners();
            _prefixes.Add(prefix, listeners);
        }

        listeners.Trackers.Add(tracker);
    }

    public void Remove(ClientTracker tracker)
    {
        foreach (byte[] prefix in tracker.Prefixes)
        {
            Listeners listeners = _prefixes[prefix];
            listeners.Trackers.Remove(tracker);
            if (listeners.Trackers.Count == 0)
                _prefixes.Remove(prefix);
        }

        tracker.Prefixes.Clear();
        tracker.PrefixBytes = 0;
    }

    public void OnKeyChanged(ReadOnlySpan<byte> key, ISubscriber? changer)
    {
        byte[]? copy = null;
        foreach ((byte[] prefix, Listeners listeners) in _prefixes)
        {
            if (key.StartsWith(prefix))
            {
                copy ??= key.ToArray();
                listeners.Changed[copy] = changer;
                HasChanged = true;
            }
        }
    }

    /// <summary>Sends the pending invalidations: one message per prefix, with the keys in byte order.</summary>
    public void Flush(Action<ClientTracker, IReadOnlyList<byte[]>> send)
    {
        HasChanged = false;
        foreach (Listeners listeners in _prefixes.Values)
        {
            if (listeners.Changed.Count == 0)
                continue;

            byte[][] all = [.. listeners.Changed.Keys];
            foreach (ClientTracker tracker in listeners.Trackers)
            {
                byte[][] keys = tracker.Has(TrackingModes.NoLoop)
                    ? [.. listeners.Changed.Where(changed => changed.Value != tracker.Client)
                        .Select(changed => changed.Key)]
                    : all;
                if (keys.Length > 0)
                    send(tracker, keys);
            }

            listeners.Changed.Clear();
        }
    }
}
