using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.PubSub;

/// <summary>
/// The replicated number of subscribers of each channel and pattern, by node. A script or a stored reply that saw its
/// own node's subscribers would make the replicas diverge, so each node reports its counts through the log
/// (<see cref="SubscribersPayload"/>). Apply thread only, unless stated otherwise.
/// </summary>
/// <remarks>
/// A node numbers its reports within a session. A Complete report replaces all of its counts, and Changes replaces the
/// listed ones. With Dropped, the leader removes the counts of a silent node.
/// </remarks>
internal sealed class SubscriberCounts : ISnapshotPart
{
    private const string Field = "raft-subscribers";
    private const byte Format = 1;

    private readonly SortedDictionary<int, NodeCounts> _nodes = [];

    // The sums over all nodes, in one table for each SubscriptionKind. Their order differs after a snapshot is loaded.
    private readonly Dict<int>[] _totals = [new(), new(), new()];

    // The snapshot's field, kept until the next change, because every digest needs it too.
    private byte[]? _saved;

    /// <summary>Whether no node has a report. Other threads may read it as a hint.</summary>
    public bool IsEmpty => _nodes.Count == 0;

    /// <summary>Whether some node has subscribers that a proxy may move to another.</summary>
    public bool HasMovableSubscribers { get; private set; }

    /// <summary>The last accepted report of each node.</summary>
    public IEnumerable<ReportId> Reports => _nodes.Values.Select(static counts => counts.Last);

    public static SubscriberCounts Of(CommandContext context) =>
        context.State.Parts.Get(static _ => new SubscriberCounts());

    /// <summary>The last accepted report of a node; null if it has none, or its counts were dropped.</summary>
    public ReportId? LastOf(int node) => _nodes.GetValueOrDefault(node)?.Last;

    /// <summary>
    /// The subscribers of one channel or pattern at all nodes but <paramref name="exceptNode"/>; 0 excludes no node.
    /// </summary>
    public int SubscribersOf(SubscriptionKind kind, ReadOnlySpan<byte> name, int exceptNode = 0)
    {
        int total = CountIn(_totals[(int)kind], name);
        if (total > 0 && _nodes.TryGetValue(exceptNode, out NodeCounts? excepted))
            return total - CountIn(excepted.Tables[(int)kind], name);

        return total;
    }

    /// <summary>Like <see cref="SubscribersOf"/> for a channel, but includes the patterns that match it.</summary>
    public int ReceiversOf(SubscriptionKind kind, ReadOnlySpan<byte> channel, int exceptNode = 0)
    {
        int receivers = SubscribersOf(kind, channel, exceptNode);
        if (kind != SubscriptionKind.Channel)
            return receivers;

        Dict<int> patterns = _totals[(int)SubscriptionKind.Pattern];
        for (int i = 0; i < patterns.Count; i++)
        {
            if (Glob.Matches(patterns.KeyAt(i), channel))
                receivers += SubscribersOf(SubscriptionKind.Pattern, patterns.KeyAt(i), exceptNode);
        }

        return receivers;
    }

    /// <summary>The names that have subscribers, in an order that differs between nodes.</summary>
    public IEnumerable<byte[]> NamesOf(SubscriptionKind kind, byte[]? pattern = null) =>
        Glob.KeysOf(_totals[(int)kind], pattern);

    /// <summary>Applies a <see cref="SubscribersPayload"/>, unless it is out of order.</summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1); // skips the entry's kind
        (ReportKind kind, ReportId id, bool servesProxy) = SubscribersPayload.ReadHeader(ref reader);
        ReportId? last = LastOf(id.Node);

        // A complete report must be newer or from another session, and changes must directly follow the last report. A
        // drop must name the last report, so that it cannot remove newer counts.
        bool isInOrder = kind switch
        {
            ReportKind.Complete => last is not { } known || known.Session != id.Session || known.Number < id.Number,
            ReportKind.Changes => last == id with { Number = id.Number - 1 },
            _ => last == id,
        };
        if (!isInOrder)
            return;

        _saved = null;
        if (kind != ReportKind.Changes)
            Remove(id.Node);

        if (kind == ReportKind.Complete)
            _nodes[id.Node] = new NodeCounts();

        if (_nodes.TryGetValue(id.Node, out NodeCounts? counts))
        {
            (counts.Last, counts.ServesProxy) = (id, servesProxy);
            ReadCounts(ref reader, counts);
        }

        HasMovableSubscribers = _nodes.Values.Any(
            static node => node.ServesProxy && Array.Exists(node.Tables, static table => table.Count > 0));
    }

    /// <summary>Saves the format (1 byte), and for each node a length (4) and a complete report.</summary>
    public void Save(RdbExtras extras)
    {
        if (!IsEmpty)
            extras.Add(Field, _saved ??= Encode());
    }

    public void Restore(RdbExtras extras)
    {
        _saved = null;
        _nodes.Clear();
        HasMovableSubscribers = false;
        Array.ForEach(_totals, static table => table.Clear());
        if (extras.Find(Field) is not { } saved)
            return;

        ByteReader reader = new(saved, 0);
        if (reader.Byte() != Format)
            throw new FormatException("the counts of subscribers have an unknown format");

        while (!reader.IsAtEnd)
            Apply(reader.Take(reader.Int()));
    }

    private static int CountIn(Dict<int> table, ReadOnlySpan<byte> name)
    {
        if (table.Count == 0)
            return 0;

        int index = table.IndexOf(name);
        return index >= 0 ? table.ValueAt(index) : 0;
    }

    private static void Add(Dict<int> table, ReadOnlySpan<byte> name, int change)
    {
        int index = table.GetOrAddIndex(name, out _);
        ref int count = ref table.ValueAt(index);
        count += change;
        if (count == 0)
            table.RemoveAt(index);
    }

    private void ReadCounts(ref ByteReader reader, NodeCounts counts)
    {
        while (!reader.IsAtEnd)
        {
            ReadOnlySpan<byte> name = SubscribersPayload.ReadCount(ref reader, out int table, out int count);
            int change = count - CountIn(counts.Tables[table], name);
            Add(counts.Tables[table], name, change);
            Add(_totals[table], name, change);
        }
    }

    private void Remove(int node)
    {
        if (!_nodes.Remove(node, out NodeCounts? counts))
            return;

        foreach ((Topic topic, int count) in counts.ToList())
            Add(_totals[(int)topic.Kind], topic.Name, -count);
    }

    private byte[] Encode()
    {
        byte[][] reports = [.. _nodes.Values.Select(static counts =>
            SubscribersPayload.Build(ReportKind.Complete, counts.Last, counts.ToList(), counts.ServesProxy))];
        byte[] saved = new byte[1 + reports.Sum(static report => sizeof(int) + report.Length)];
        ByteWriter writer = new ByteWriter(saved).Put(Format);
        foreach (byte[] report in reports)
            writer = writer.Put(report.Length).Put(report);

        writer.End();
        return saved;
    }

    private sealed class NodeCounts
    {
        public ReportId Last { get; set; }

        public bool ServesProxy { get; set; }

        public Dict<int>[] Tables { get; } = [new(), new(), new()];

        /// <summary>All counts, in the same order on every replica.</summary>
        public List<(Topic Topic, int Count)> ToList()
        {
            List<(Topic, int)> all = new(Tables.Sum(static table => table.Count));
            foreach ((int kind, Dict<int> table) in Tables.Index())
            {
                for (int i = 0; i < table.Count; i++)
                    all.Add((new Topic((SubscriptionKind)kind, table.KeyArrayAt(i)), table.ValueAt(i)));
            }

            return all;
        }
    }
}
