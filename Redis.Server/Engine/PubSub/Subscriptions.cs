using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.PubSub;

/// <summary>The subscriptions of one client. Modified only by <see cref="Channels"/>, on the apply thread.</summary>
/// <param name="onChanged">Called after each change, with whether any subscription is left.</param>
internal sealed class Subscriptions(Action<bool>? onChanged = null)
{
    // A subscription is in the client's table, in the channel table with a set of subscribers, in the node's last
    // report, and in two tables of replicated counts. All but the report have their own copy of the name.
    private const int EntryBytes = 400;
    private const int NameCopies = 4;

    // One set of names for each SubscriptionKind, created on first use. The values are unused.
    private readonly Dict<bool>?[] _names = new Dict<bool>?[3];
    private volatile int _total;

    /// <summary>Set while a proxy makes the subscriptions again. No message is delivered meanwhile.</summary>
    public Resumption? Resumption { get; set; }

    /// <summary>The approximate memory used by the subscriptions. Thread-safe.</summary>
    public long Bytes { get; private set; }

    /// <summary>The number of subscriptions of all kinds. Thread-safe.</summary>
    public int Total => _total;

    /// <summary>
    /// The count in the reply to SUBSCRIBE and its variants. Channels and patterns are counted together, shard channels
    /// separately.
    /// </summary>
    public int CountShownWith(SubscriptionKind kind) => kind == SubscriptionKind.ShardChannel
        ? Count(kind)
        : Count(SubscriptionKind.Channel) + Count(SubscriptionKind.Pattern);

    public int Count(SubscriptionKind kind) => _names[(int)kind]?.Count ?? 0;

    public bool Contains(Topic topic) => Contains(topic.Kind, topic.Name);

    public bool Contains(SubscriptionKind kind, ReadOnlySpan<byte> name) => _names[(int)kind]?.Contains(name) == true;

    /// <summary>Returns a copy of the subscribed names of one kind.</summary>
    public byte[][] NamesOf(SubscriptionKind kind)
    {
        byte[][] names = new byte[Count(kind)][];
        for (int i = 0; i < names.Length; i++)
            names[i] = _names[(int)kind]!.KeyArrayAt(i);
        return names;
    }

    /// <summary>Adds a subscription. Returns false if it already exists.</summary>
    public bool Add(SubscriptionKind kind, ReadOnlySpan<byte> name)
    {
        Dict<bool> names = _names[(int)kind] ??= new Dict<bool>();
        names.GetOrAdd(name, out bool existed);
        if (existed)
            return false;

        _total++;
        Bytes += BytesOf(name);
        onChanged?.Invoke(true);
        return true;
    }

    /// <summary>Removes a subscription. Returns false if it does not exist.</summary>
    public bool Remove(SubscriptionKind kind, ReadOnlySpan<byte> name)
    {
        if (_names[(int)kind]?.Remove(name) != true)
            return false;
        _total--;
        Bytes -= BytesOf(name);
        onChanged?.Invoke(_total > 0);
        return true;
    }

    public static long BytesOf(ReadOnlySpan<byte> name) => (NameCopies * HeapSize.Array(name.Length)) + EntryBytes;
}
