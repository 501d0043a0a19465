using Redis.Server.Engine.Commands;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Tracking;

/// <summary>
/// Client-side caching. Records which of this node's clients have read which keys, and sends an invalidation when a key
/// changes, expires or is deleted, or has to leave the table.
/// </summary>
/// <remarks>
/// A tracker's invalidations go to its receiver: the client or its REDIRECT target. See
/// https://redis.io/docs/latest/develop/reference/client-side-caching/
/// <para>
/// The table holds (key, tracker) pairs, called items. It is local to this node, and is used on the apply loop, which
/// runs both writes and reads, so no change is missed. It has a guaranteed share of the heap, and may borrow memory
/// that the data does not use. As the data grows, Trim returns that memory by evicting keys from the table.
/// </para>
/// <para>
/// A change is reported at one of three points:
/// </para>
/// <code>
/// for a tracker in BCAST mode            in Broadcast, after a batch of requests
/// for the client whose command runs      in FlushOwnChanges, after that command's reply
/// for any other client                   at once
/// </code>
/// </remarks>
internal sealed class Invalidations(Databases databases) : IKeyspaceObserver
{
    private const int EvictedBytesPerTrim = 128 * 1024;
    private const int SweptItemsPerTrim = 8192;

    private readonly TrackingTable _table = new();
    private readonly BroadcastPrefixes _prefixes = new();
    private readonly HashSet<ClientTracker> _trackers = [];
    private readonly List<KeyPosition> _positions = [];

    // Invalidations that wait for the end of the running client's reply. A null key invalidates everything.
    private readonly List<(ClientTracker Tracker, byte[]? Key)> _deferred = [];

    private long _maxKeys = long.MaxValue;

    // The memory that the table may always use. Beyond that, it borrows from SpareBytes.
    private long _guaranteedBytes = long.MaxValue;

    /// <summary>The reusable buffer for outgoing messages.</summary>
    private RespWriter Message { get; } = new();

    // These two delegates are cached, so that an invalidation allocates none.
    private Action<ClientTracker, byte[]> OnChanged => field ??= SendUnlessNoLoop;

    // NOLOOP does not apply: the client did not change the key, and cannot know that it is no longer tracked.
    private Action<ClientTracker, byte[]> OnEvicted => field ??= SendOrDefer;

    /// <summary>Looks up a REDIRECT target by client id; null if the client is gone.</summary>
    public Func<long, ISubscriber?> FindClient { get; set; } = static _ => null;

    /// <summary>
    /// The client whose command is executing. Invalidations for its own changes are deferred, so that they are not
    /// written into the middle of its reply.
    /// </summary>
    public ISubscriber? RunningClient { get; set; }

    /// <summary>
    /// The blocked client whose command is being rerun because another client's write woke it; otherwise null. While
    /// set, it takes the place of <see cref="RunningClient"/>.
    /// </summary>
    public ISubscriber? WokenClient { get; set; }

    private ISubscriber? CurrentClient => WokenClient ?? RunningClient;

    public int ClientCount => _trackers.Count;

    public bool IsActive => _trackers.Count > 0;

    public int KeyCount => _table.KeyCount;

    public long ItemCount => _table.ItemCount;

    /// <inheritdoc cref="TrackingTable.Bytes"/>
    public long Bytes => _table.Bytes;

    /// <summary>Returns the bytes that the table may borrow now, beyond its guaranteed share.</summary>
    public Func<long> SpareBytes { get; set; } = static () => 0;

    /// <summary>Whether the table exceeds its guaranteed share. Any thread may read it, as a hint.</summary>
    public bool IsBorrowing => _table.Bytes > _guaranteedBytes;

    /// <summary>Whether the table has borrowed more than is spare now.</summary>
    public bool IsOverLimit => IsBorrowing && _table.Bytes - _guaranteedBytes > SpareBytes();

    /// <summary>Whether the table has items of clients that have left. Any thread may read it, as a hint.</summary>
    public bool HasStaleItems => _table.HasStaleItems;

    public int PrefixCount => _prefixes.Count;

    /// <summary>Whether <see cref="FlushOwnChanges"/> or <see cref="Broadcast"/> has invalidations to send.</summary>
    public bool HasPending => _deferred.Count > 0 || _prefixes.HasChanged;

    public void Enable(ClientTracker tracker, IReadOnlyList<byte[]> prefixes)
    {
        bool isNew = _trackers.Add(tracker);
        if (isNew && _trackers.Count == 1)
            databases.AddObserver(this);

        if (tracker.Has(TrackingModes.Broadcast))
        {
            // Without a PREFIX option, register the empty prefix, which matches every key.
            foreach (byte[] prefix in prefixes.Count == 0 ? [[]] : prefixes)
                _prefixes.Add(tracker, prefix);
        }
    }

    public void Disable(ClientTracker tracker)
    {
        _prefixes.Remove(tracker);
        bool wasEnabled = _trackers.Remove(tracker);
        if (wasEnabled && _trackers.Count == 0)
        {
            databases.RemoveObserver(this);
            _table.Clear([tracker]); // this was the last tracker, so all keys can go
        }
        else
        {
            _table.Remove(tracker);
        }
    }

    /// <summary>Records that a client has read the keys of a command.</summary>
    public void TrackRead(ClientTracker tracker, Command command, CommandArgs args)
    {
        if (!tracker.TracksReads || command.Has(CommandFlags.PubSub))
            return;

        KeyFinder.TryFind(command, args, _positions);
        foreach (KeyPosition position in _positions)
            TrackKey(tracker, args[position.Position]);
        _positions.ClearAndTrim();
    }

    private void TrackKey(ClientTracker tracker, ReadOnlySpan<byte> key)
    {
        long bytesBefore = _table.Bytes;
        bool isTooLargeToTrack = TrackingTable.BytesOf(key.Length) > _guaranteedBytes;
        if (isTooLargeToTrack)
            SendOrDefer(tracker, key.ToArray()); // so that the client does not cache it
        else
            _table.Add(key, tracker);
        EvictExcess(downToBytes: bytesBefore); // if memory is short, frees about as much as this key took
    }

    /// <summary>
    /// Called when a client's command was forwarded to another shard group. This node is not told when keys change in
    /// that group, so the client must not cache the command's keys. Those keys are therefore invalidated right after
    /// the reply.
    /// </summary>
    public void OnRemoteCommand(ClientTracker tracker, Command command, CommandArgs args)
    {
        KeyFinder.TryFind(command, args, _positions);
        foreach (KeyPosition position in _positions)
            _deferred.Add((tracker, args[position.Position].ToArray()));

        _positions.ClearAndTrim();
    }

    /// <summary>
    /// Limits the table's keys (0 means no limit), and sets the bytes that it may take even if none are spare. A key
    /// that is evicted for a limit is invalidated, because its next change could not be reported.
    /// </summary>
    public void SetLimits(long maxKeys, long guaranteedBytes)
    {
        _maxKeys = maxKeys > 0 ? maxKeys : long.MaxValue;
        _guaranteedBytes = guaranteedBytes;
        EvictExcess(downToBytes: _table.Bytes); // evicts only for maxKeys, and leaves excess bytes to Trim
    }

    /// <summary>
    /// Removes some items of clients that have left, and evicts some keys if the table has borrowed too much. It is
    /// called repeatedly, so that each call is short.
    /// </summary>
    public void Trim()
    {
        _table.Sweep(SweptItemsPerTrim);
        EvictExcess(downToBytes: _table.Bytes - EvictedBytesPerTrim);
    }

    public void OnModified(ReadOnlySpan<byte> key)
    {
        if (_prefixes.Count > 0)
            _prefixes.OnKeyChanged(key, CurrentClient);

        if (_table.KeyCount > 0)
            _table.Remove(key, OnChanged);
    }

    public void OnFlushed() => InvalidateAll();

    // Keyspace notifications are not needed, because OnModified reports the changes.
    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
    }

    /// <summary>
    /// Invalidates every client's whole cache, and empties the table. Used when the data was replaced, when hash slots
    /// move away, when the heap is full, or when this node has lost the leader and may learn of changes late.
    /// </summary>
    public void InvalidateAll()
    {
        foreach (ClientTracker tracker in _trackers)
            SendOrDefer(tracker, key: null);

        _table.Clear(_trackers);
    }

    /// <summary>Invalidates one tracker's whole cache at once, even if its client's command still runs.</summary>
    public void InvalidateAllNow(ClientTracker tracker) => Send(tracker, keys: null, beforeReply: true);

    /// <summary>Invalidates a client's whole cache, if it is the receiver of a tracker of this node.</summary>
    public void InvalidateAllOf(ISubscriber receiver)
    {
        ClientTracker? tracker = _trackers.FirstOrDefault(one => ReceiverOf(one) == receiver);
        if (tracker is not null)
            Send(tracker, keys: null);
    }

    /// <summary>
    /// Sends the deferred invalidations of the running client: after its reply, or before it if
    /// <paramref name="beforeReply"/> is set.
    /// </summary>
    public void FlushOwnChanges(bool beforeReply = false)
    {
        foreach ((ClientTracker tracker, byte[]? key) in _deferred)
            Send(tracker, key is null ? null : [key], beforeReply);

        _deferred.ClearAndTrim();
    }

    public void Broadcast()
    {
        if (_prefixes.HasChanged)
            _prefixes.Flush((tracker, keys) => Send(tracker, keys));
    }

    /// <summary>
    /// Sends an invalidation to a REDIRECT target whose tracking client is at another node. Null keys invalidate
    /// everything, and that null is written in the tracking client's RESP version.
    /// </summary>
    public void SendRedirected(ISubscriber target, IReadOnlyList<byte[]>? keys, int trackerProtocol) =>
        Push(target, isRedirected: true, keys, trackerProtocol, beforeReply: false);

    /// <summary>Notifies a client that its REDIRECT target is gone.</summary>
    public void BreakRedirect(ClientTracker tracker)
    {
        tracker.IsRedirectBroken = true;
        SendRedirectBroken(tracker);
    }

    private ISubscriber? ReceiverOf(ClientTracker tracker) =>
        tracker.Redirect == 0 ? tracker.Client : FindClient(tracker.Redirect);

    /// <summary>
    /// Evicts keys while the table exceeds a limit. For the memory limit it stops at <paramref name="downToBytes"/>, so
    /// that no single request does all the work.
    /// </summary>
    private void EvictExcess(long downToBytes)
    {
        while (_table.KeyCount > _maxKeys || (_table.Bytes > downToBytes && IsOverLimit))
            _table.Evict(OnEvicted);
    }

    private void SendUnlessNoLoop(ClientTracker tracker, byte[] key)
    {
        bool isSuppressed = tracker.Has(TrackingModes.NoLoop) && tracker.Client == CurrentClient;
        if (!isSuppressed)
            SendOrDefer(tracker, key);
    }

    private void SendOrDefer(ClientTracker tracker, byte[]? key)
    {
        if (tracker.Client == CurrentClient)
            _deferred.Add((tracker, key));
        else
            Send(tracker, key is null ? null : [key]);
    }

    /// <summary>Sends an invalidation to the tracker's receiver. Null keys invalidate everything.</summary>
    private void Send(ClientTracker tracker, IReadOnlyList<byte[]>? keys, bool beforeReply = false)
    {
        ISubscriber? receiver = ReceiverOf(tracker);
        if (receiver is not null)
        {
            Push(receiver, isRedirected: tracker.Redirect != 0, keys, tracker.Client.ProtocolVersion, beforeReply);
            return;
        }

        bool isRelayed = tracker.Relay?.Invoke(keys) ?? false; // to a target at another node
        if (!isRelayed)
            BreakRedirect(tracker);
    }

    private void Push(
        ISubscriber receiver, bool isRedirected, IReadOnlyList<byte[]>? keys, int trackerProtocol, bool beforeReply)
    {
        Message.Clear();
        Message.Version = receiver.ProtocolVersion;
        if (receiver.ProtocolVersion == 3)
        {
            Message.PushHeader(2);
            Message.BulkString("invalidate"u8);
        }
        else if (isRedirected && receiver.Subscriptions.Total > 0)
        {
            Message.PushHeader(3);
            Message.BulkString("message"u8);
            Message.BulkString("__redis__:invalidate"u8);
        }
        else
        {
            return; // RESP2 has no push messages
        }

        WriteKeys(keys, trackerProtocol);
        receiver.Push(Message.Written, beforeReply);
    }

    private void WriteKeys(IReadOnlyList<byte[]>? keys, int trackerProtocol)
    {
        if (keys is null)
        {
            Message.Version = trackerProtocol; // as in Redis
            Message.Null();
            return;
        }

        Message.ArrayHeader(keys.Count);
        foreach (byte[] key in keys)
            Message.BulkString(key);
    }

    private void SendRedirectBroken(ClientTracker tracker)
    {
        if (tracker.Client.ProtocolVersion == 3)
        {
            Message.Clear();
            Message.Version = 3;
            Message.PushHeader(2);
            Message.BulkString("tracking-redir-broken"u8);
            Message.Integer(tracker.Redirect);
            tracker.Client.Push(Message.Written);
        }
    }
}
