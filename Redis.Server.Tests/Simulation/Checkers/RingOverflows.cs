using Redis.Server.Engine.PubSub;

namespace Redis.Server.Tests.Simulation;

/// <summary>When a node has dropped messages from its ring, because later ones have filled at least 256 KB.</summary>
internal sealed class RingOverflows
{
    private const int SmallestRing = 256 << 10;

    private readonly Dictionary<SimulatedNode, MessagePosition> _oldest = [];
    private readonly List<(SimulatedNode Node, TimeSpan At, long Index)> _overflows = [];

    /// <summary>Call it after each event of a node.</summary>
    public void Observe(SimulatedNode node, TimeSpan now)
    {
        MessageRing ring = node.Server.Observers.Channels.Ring;
        MessageRing.Cursor messages = ring.Since(default, time: 0);
        MessagePosition oldest = messages.MoveNext() ? messages.Current.Position : default;
        if (ring.Bytes >= SmallestRing && oldest != _oldest.GetValueOrDefault(node))
            _overflows.Add((node, now, oldest.Index));

        _oldest[node] = oldest;
    }

    /// <summary>Whether a node may have dropped messages of an entry after an index, until a time.</summary>
    public bool HasDropped(SimulatedNode node, long after, TimeSpan until) =>
        _overflows.Exists(one => one.Node == node && one.At <= until && one.Index > after);
}
