using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.PubSub;

/// <summary>
/// Tracks the subscriptions of this node's clients and delivers messages to them. Subscriptions are node-local; only
/// their numbers are replicated (<see cref="SubscriberCounts"/>). Apply thread only.
/// </summary>
internal sealed class Channels
{
    // The subscribers by name, in one table for each SubscriptionKind.
    private readonly Dict<HashSet<ISubscriber>>[] _tables = [new(), new(), new()];

    // The current message, encoded for RESP2 and RESP3. The index is the protocol version minus 2.
    private readonly RespWriter[] _writers = [new() { Version = 2 }, new() { Version = 3 }];

    public MessageRing Ring { get; } = new();

    /// <summary>The publisher of keyspace notifications; null while they are disabled.</summary>
    public KeyspaceNotifications? Notifications { get; set; }

    /// <summary>The id under which this node's subscribers are counted; 0 outside a cluster.</summary>
    public Func<int> NodeId { get; set; } = static () => 0;

    /// <summary>Called when a topic (a channel, pattern or shard channel) has gained or lost a subscriber.</summary>
    public Action<Topic>? Changed { get; set; }

    /// <summary>All topics that have subscribers.</summary>
    public IEnumerable<Topic> Topics =>
        Enum.GetValues<SubscriptionKind>().SelectMany(kind => NamesOf(kind).Select(name => new Topic(kind, name)));

    /// <summary>The bytes that <see cref="Topics"/> take in the log entry that reports their subscribers.</summary>
    public long ReportBytes { get; private set; }

    /// <summary>Whether there are no subscriptions of any kind.</summary>
    public bool IsEmpty => _tables[0].Count + _tables[1].Count + _tables[2].Count == 0;

    /// <summary>Whether a message could reach a subscriber of this node, now or after it has moved here.</summary>
    public bool HasAudience => !IsEmpty || Ring.IsRecording;

    /// <summary>The number of channels, patterns or shard channels that have subscribers.</summary>
    public int Count(SubscriptionKind kind) => _tables[(int)kind].Count;

    public IEnumerable<byte[]> NamesOf(SubscriptionKind kind, byte[]? pattern = null) =>
        Glob.KeysOf(_tables[(int)kind], pattern);

    public int SubscribersOf(SubscriptionKind kind, ReadOnlySpan<byte> name)
    {
        int index = _tables[(int)kind].IndexOf(name);
        return index < 0 ? 0 : _tables[(int)kind].ValueAt(index).Count;
    }

    /// <summary>Adds a subscription, unless the client already has it.</summary>
    public void Subscribe(ISubscriber subscriber, SubscriptionKind kind, ReadOnlySpan<byte> name)
    {
        if (!subscriber.Subscriptions.Add(kind, name))
            return;
        Dict<HashSet<ISubscriber>> table = _tables[(int)kind];
        int index = table.GetOrAddIndex(name, out bool existed);
        if (!existed)
        {
            table.ValueAt(index) = [];
            ReportBytes += SubscribersPayload.TopicOverhead + name.Length;
        }

        table.ValueAt(index).Add(subscriber);
        Topic topic = new(kind, table.KeyArrayAt(index));
        subscriber.Subscriptions.Resumption?.OnSubscribed(topic);
        Changed?.Invoke(topic);
    }

    /// <summary>Removes a subscription, if the client has it.</summary>
    public void Unsubscribe(ISubscriber subscriber, SubscriptionKind kind, ReadOnlySpan<byte> name)
    {
        if (!subscriber.Subscriptions.Remove(kind, name))
            return;
        Dict<HashSet<ISubscriber>> table = _tables[(int)kind];
        int index = table.IndexOf(name);
        HashSet<ISubscriber> subscribers = table.ValueAt(index);
        subscribers.Remove(subscriber);
        Changed?.Invoke(new Topic(kind, table.KeyArrayAt(index)));
        if (subscribers.Count == 0)
        {
            table.RemoveAt(index);
            ReportBytes -= SubscribersPayload.TopicOverhead + name.Length;
        }
    }

    /// <summary>Removes all subscriptions of a client, on RESET or disconnect.</summary>
    public void UnsubscribeAll(ISubscriber subscriber)
    {
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            foreach (byte[] name in subscriber.Subscriptions.NamesOf(kind))
                Unsubscribe(subscriber, kind, name);
        }
    }

    /// <summary>
    /// PUBLISH: sends a message to the subscribers of the channel and of every matching pattern. Returns the number of
    /// receivers.
    /// </summary>
    public int Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        Ring.Add(channel, message, isSharded: false);
        return Publish(channel, message, isServerEvent: false, filter: null);
    }

    /// <summary>
    /// Publishes a server event such as +switch-master. It is not delivered to patterns that begin with a wildcard,
    /// because their subscribers expect only application messages. A null filter selects all receivers.
    /// </summary>
    public void PublishServerEvent(
        ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message, Predicate<ISubscriber>? filter = null) =>
        Publish(channel, message, isServerEvent: true, filter);

    private int Publish(
        ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message, bool isServerEvent, Predicate<ISubscriber>? filter)
    {
        int receivers = Deliver(SubscriptionKind.Channel, channel, message, filter);
        Dict<HashSet<ISubscriber>> patterns = _tables[(int)SubscriptionKind.Pattern];
        for (int i = 0; i < patterns.Count; i++)
        {
            byte[] pattern = patterns.KeyArrayAt(i);
            if (!Glob.Matches(pattern, channel) || (isServerEvent && BeginsWithWildcard(pattern)))
                continue;
            foreach (ISubscriber subscriber in patterns.ValueAt(i))
            {
                if (Receives(subscriber, filter))
                    subscriber.Push(EncodeMatch(subscriber.ProtocolVersion, pattern, channel, message));
            }

            receivers += patterns.ValueAt(i).Count;
            ClearWriters();
        }

        return receivers;
    }

    /// <summary>
    /// SPUBLISH: sends a message to the subscribers of the shard channel. Returns the number of receivers.
    /// </summary>
    public int PublishToShard(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        Ring.Add(channel, message, isSharded: true);
        return Deliver(SubscriptionKind.ShardChannel, channel, message, filter: null);
    }

    /// <summary>Writes a message for the subscribers of a channel or a shard channel.</summary>
    public static void WriteMessage(
        RespWriter writer, SubscriptionKind kind, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        writer.PushHeader(3);
        writer.BulkString(kind == SubscriptionKind.ShardChannel ? "smessage"u8 : "message"u8);
        writer.BulkString(channel);
        writer.BulkString(message);
    }

    /// <summary>Writes a message for the subscribers of a pattern.</summary>
    public static void WriteMatch(
        RespWriter writer, ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        writer.PushHeader(4);
        writer.BulkString("pmessage"u8);
        writer.BulkString(pattern);
        writer.BulkString(channel);
        writer.BulkString(message);
    }

    /// <summary>
    /// Unsubscribes clients from shard channels whose slot has moved to another group, and notifies them as Redis does.
    /// </summary>
    public void EndShardChannels(Predicate<byte[]> hasMoved)
    {
        Dict<HashSet<ISubscriber>> table = _tables[(int)SubscriptionKind.ShardChannel];
        for (int i = table.Count - 1; i >= 0; i--)
        {
            byte[] name = table.KeyArrayAt(i);
            if (!hasMoved(name))
                continue;

            foreach (ISubscriber subscriber in table.ValueAt(i).ToArray())
            {
                Unsubscribe(subscriber, SubscriptionKind.ShardChannel, name);
                RespWriter writer = _writers[subscriber.ProtocolVersion - 2];
                writer.PushHeader(3);
                writer.BulkString("sunsubscribe"u8);
                writer.BulkString(name);
                writer.Integer(subscriber.Subscriptions.CountShownWith(SubscriptionKind.ShardChannel));
                subscriber.Push(writer.Written);
                writer.Clear();
            }
        }
    }

    /// <summary>
    /// Disconnects all subscribers. Used when this node may have skipped published messages, so that clients notice the
    /// gap.
    /// </summary>
    public void DisconnectAll()
    {
        HashSet<ISubscriber> all = [];
        foreach (Dict<HashSet<ISubscriber>> table in _tables)
        {
            for (int i = 0; i < table.Count; i++)
                all.UnionWith(table.ValueAt(i));
        }

        foreach (ISubscriber subscriber in all)
            Disconnect(subscriber);
    }

    /// <summary>Disconnects a subscriber that may have missed messages.</summary>
    public void Disconnect(ISubscriber subscriber)
    {
        UnsubscribeAll(subscriber);
        subscriber.CloseAfterPending();
    }

    private static bool Receives(ISubscriber subscriber, Predicate<ISubscriber>? filter) =>
        subscriber.Subscriptions.Resumption is null && (filter is null || filter(subscriber));

    private int Deliver(
        SubscriptionKind kind, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message, Predicate<ISubscriber>? filter)
    {
        Dict<HashSet<ISubscriber>> table = _tables[(int)kind];
        int index = table.Count == 0 ? -1 : table.IndexOf(channel);
        if (index < 0)
            return 0;
        HashSet<ISubscriber> subscribers = table.ValueAt(index);
        foreach (ISubscriber subscriber in subscribers)
        {
            if (Receives(subscriber, filter))
                subscriber.Push(Encode(subscriber.ProtocolVersion, kind, channel, message));
        }

        ClearWriters();
        return subscribers.Count;
    }

    /// <summary>
    /// Encodes a message once for all subscribers with the same protocol version. Call ClearWriters before the next
    /// message.
    /// </summary>
    private ReadOnlySpan<byte> Encode(int version, SubscriptionKind kind, ReadOnlySpan<byte> channel,
        ReadOnlySpan<byte> message)
    {
        RespWriter writer = _writers[version - 2];
        if (writer.Length == 0)
            WriteMessage(writer, kind, channel, message);

        return writer.Written;
    }

    private ReadOnlySpan<byte> EncodeMatch(int version, ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> channel,
        ReadOnlySpan<byte> message)
    {
        RespWriter writer = _writers[version - 2];
        if (writer.Length == 0)
            WriteMatch(writer, pattern, channel, message);

        return writer.Written;
    }

    private static bool BeginsWithWildcard(byte[] pattern) => pattern is [(byte)'*' or (byte)'?', ..];

    private void ClearWriters()
    {
        foreach (RespWriter writer in _writers)
            writer.Clear();
    }
}
