using Raft.Core;
using Raft.Storage;
using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>A command that waits for one of its keys, such as BLPOP.</summary>
/// <param name="Id">The entry that brought the command: the waiter's identity.</param>
/// <param name="Deadline">Cluster time after which it waits no longer; long.MaxValue: for ever.</param>
/// <param name="Type">The type it can use; a key that appears with another type does not wake it.</param>
/// <param name="Keys">The keys, in the order of the arguments.</param>
/// <param name="Frame">The command, to be run again when one of the keys appears.</param>
/// <param name="Database">Whose keys it waits for.</param>
internal sealed record BlockedClient(
    EntryId Id, long Deadline, RedisType Type, byte[][] Keys, byte[] Frame, int Database = 0)
{
    /// <summary>
    /// Whether it waits as a member of a stream's group (XREADGROUP): it runs again if the group may have been deleted,
    /// to tell its client.
    /// </summary>
    public bool IsInGroup { get; } = Type == RedisType.Stream && IsXReadGroup(Frame);

    /// <summary>
    /// Whether it may be a consumer that waits for what others do not acknowledge (CLAIM): then it has to be looked
    /// after at <see cref="WakeAt"/>.
    /// </summary>
    public bool MayClaim { get; } = Type == RedisType.Stream && IsXReadGroup(Frame) && Names(Frame, "$5\r\nclaim\r\n"u8);

    /// <summary>
    /// Until then there is nothing to claim. No part of the state: it follows from it, and 0 is always right.
    /// </summary>
    public long WakeAt { get; set; }

    /// <summary>
    /// Whether serving it changes another key, too (BLMOVE). For WATCH on the node that took the command; not part of
    /// the replicated state.
    /// </summary>
    public bool MovesOn { get; init; }

    /// <summary>The run of the node to which its client is connected; 0: not known.</summary>
    public long Run { get; init; }

    /// <summary>That node.</summary>
    public int Node => EntryNames.NodeOf(Run);

    /// <summary>Whether it is skipped until its node confirms it (<see cref="Waiting.BeginTerm"/>).</summary>
    public bool IsSuspended { get; set; }

    /// <summary>The error that it gets when its turn comes; empty: none.</summary>
    public byte[] Refusal { get; set; } = [];

    /// <summary>What is known of its request if that has a token; null: it has none.</summary>
    public OnceWaiter? Once { get; set; }

    /// <summary>XREAD or XREADGROUP, told apart by the length of the name.</summary>
    private static bool IsXReadGroup(ReadOnlySpan<byte> frame) =>
        frame[frame.IndexOf((byte)'$')..].StartsWith("$10\r\n"u8);

    private static bool Names(ReadOnlySpan<byte> frame, ReadOnlySpan<byte> word)
    {
        for (; frame.Length >= word.Length; frame = frame[1..])
        {
            int next = frame.IndexOf(word[..4]);
            if (next < 0 || next + word.Length > frame.Length)
                return false;
            frame = frame[next..];
            if (System.Text.Ascii.EqualsIgnoreCase(frame[..word.Length], word))
                return true;
        }

        return false;
    }
}

/// <summary>
/// The commands that wait, part of the replicated state: entries put them here, and entries (a push, a later time, an
/// UNBLOCK) take them out, so every replica serves the same waiter with the same element.
/// </summary>
internal sealed class BlockedClients
{
    // How often a leader sees to an entry for consumers that claim what was delivered this very moment.
    private const long LeastWakeInterval = 100;

    private static readonly Comparer<(long Deadline, EntryId Id)> SoonestFirst =
        Comparer<(long Deadline, EntryId Id)>.Create(
        (a, b) => a.Deadline != b.Deadline ? a.Deadline.CompareTo(b.Deadline) : a.Id.CompareTo(b.Id));

    private readonly SortedDictionary<EntryId, BlockedClient> _byId = [];
    private readonly SortedSet<(long Deadline, EntryId Id)> _byDeadline = new(SoonestFirst);
    private readonly SortedSet<(long Time, EntryId Id)> _byWake = new(SoonestFirst);
    private readonly Dictionary<int, Dict<List<BlockedClient>>> _byKey = [];
    private readonly Dictionary<ulong, BlockedClient> _byToken = [];
    private readonly Queue<(int Database, byte[] Key)> _ready = new();
    private volatile int _movers;
    private long _lookedAt;

    /// <summary>Number of waiters.</summary>
    public int Count => _byId.Count;

    /// <summary>How many of them will change another key than the one they wait for. Any thread.</summary>
    public int Movers => _movers;

    /// <summary>The waiters in order of arrival, as a snapshot keeps them; add them again in this order.</summary>
    public IEnumerable<BlockedClient> InOrderOfArrival => _byId.Values;

    /// <summary>
    /// When the next waiter gives up; long.MaxValue when none will.
    /// </summary>
    public long EarliestDeadline => _byDeadline.Count == 0 ? long.MaxValue : _byDeadline.Min.Deadline;

    /// <summary>
    /// When a waiter gives up, or may have something to claim. A leader whose clock passes it sees to an entry.
    /// </summary>
    public long NextDueTime => _byWake.Count == 0 ? EarliestDeadline
        : Math.Min(EarliestDeadline, Math.Max(_byWake.Min.Time, _lookedAt + LeastWakeInterval));

    /// <summary>How many waiters have a deadline.</summary>
    public int CountWithDeadline => _byDeadline.Count;

    /// <summary>How many keys are waited for.</summary>
    public int KeyCount => _byKey.Values.Sum(static byKey => byKey.Count);

    /// <summary>Those whose end would be told to a consumer of a group.</summary>
    public int GroupKeyCount => _byKey.Values.Sum(static byKey => Enumerable.Range(0, byKey.Count)
        .Count(key => byKey.ValueAt(key).Exists(static client => client.IsInGroup)));

    /// <summary>Whether a key that is waited for has appeared since its waiters were served.</summary>
    public bool HasReady => _ready.Count > 0;

    /// <summary>The waiter, or null.</summary>
    public BlockedClient? Find(EntryId id) => _byId.GetValueOrDefault(id);

    /// <summary>The waiter whose request has this token, or null.</summary>
    public BlockedClient? Find(ReadOnlySpan<byte> token) =>
        _byToken.Count > 0 && _byToken.TryGetValue(SipHash.Hash(token), out BlockedClient? client)
            && token.SequenceEqual(client.Once!.Token) ? client : null;

    /// <summary>The request of a waiter has a token.</summary>
    public void Name(EntryId id, OnceWaiter once)
    {
        _byId[id].Once = once;
        _byToken[SipHash.Hash(once.Token)] = _byId[id];
    }

    /// <summary>A command begins to wait.</summary>
    public void Add(BlockedClient client)
    {
        _byId.Add(client.Id, client);
        _movers += client.MovesOn ? 1 : 0;
        if (client.Deadline != long.MaxValue)
            _byDeadline.Add((client.Deadline, client.Id));
        if (client.MayClaim)
            _byWake.Add((client.WakeAt, client.Id));
        if (!_byKey.TryGetValue(client.Database, out Dict<List<BlockedClient>>? byKey))
            _byKey.Add(client.Database, byKey = new Dict<List<BlockedClient>>());
        foreach (byte[] key in client.Keys)
        {
            ref List<BlockedClient> waiting = ref byKey.GetOrAdd(key, out bool existed);
            if (!existed)
                waiting = [];
            // A key may be named twice.
            if (waiting.Count == 0 || !ReferenceEquals(waiting[^1], client))
                waiting.Add(client);
        }
    }

    /// <summary>Removes all waiters, because another state replaces this one.</summary>
    public void Clear()
    {
        foreach (BlockedClient client in _byId.Values.ToArray())
            Remove(client);

        _ready.Clear();
    }

    /// <summary>A command waits no longer.</summary>
    public void Remove(BlockedClient client)
    {
        _byId.Remove(client.Id);
        if (client.Once is { } once)
            _byToken.Remove(SipHash.Hash(once.Token));
        _movers -= client.MovesOn ? 1 : 0;
        _byDeadline.Remove((client.Deadline, client.Id));
        _byWake.Remove((client.WakeAt, client.Id));
        Dict<List<BlockedClient>> byKey = _byKey[client.Database];
        foreach (byte[] key in client.Keys)
        {
            int index = byKey.IndexOf(key);
            if (index >= 0 && byKey.ValueAt(index).Remove(client) && byKey.ValueAt(index).Count == 0)
                byKey.RemoveAt(index);
        }

        if (byKey.Count == 0)
            _byKey.Remove(client.Database);
    }

    /// <summary>
    /// The waiter whose deadline has passed at <paramref name="now"/> and passed first; null when there is none.
    /// </summary>
    public BlockedClient? NextDue(long now) =>
        EarliestDeadline <= now ? _byId[_byDeadline.Min.Id] : null;

    /// <summary>Those that may have something to claim at <paramref name="now"/>.</summary>
    public BlockedClient[] ToWake(long now)
    {
        _lookedAt = now;
        return _byWake.Count == 0 || _byWake.Min.Time > now ? [] : Due(now);
    }

    /// <summary>By itself, because what it captures is allocated even if it is not called.</summary>
    private BlockedClient[] Due(long now) =>
        [.. _byWake.TakeWhile(waiter => waiter.Time <= now).Select(waiter => _byId[waiter.Id])];

    /// <summary>There is nothing for it to claim until then.</summary>
    public void WakeLater(BlockedClient client, long time)
    {
        _byWake.Remove((client.WakeAt, client.Id));
        client.WakeAt = time;
        _byWake.Add((time, client.Id));
    }

    /// <summary>
    /// A pending entry of a stream looks older than it is, or is nobody's: consumers that claim may be served after the
    /// command.
    /// </summary>
    public void EntryAged(int database, ReadOnlySpan<byte> key)
    {
        if (_byWake.Count > 0)
            KeyAppeared(database, key);
    }

    /// <summary>
    /// A key got a value other than a string, or a new entry in its stream: its waiters may be served after the
    /// command.
    /// </summary>
    public void KeyAppeared(int database, ReadOnlySpan<byte> key)
    {
        if (_byId.Count > 0 && _byKey.TryGetValue(database, out Dict<List<BlockedClient>>? byKey)
            && byKey.IndexOf(key) is >= 0 and int index)
        {
            MakeReady(database, byKey.KeyArrayAt(index));
        }
    }

    /// <summary>
    /// A key loses its value, or gets one of another type: consumers that wait for its stream are told after the
    /// command.
    /// </summary>
    public void KeyGoes(int database, ReadOnlySpan<byte> key, in RedisValue value)
    {
        if (_byId.Count > 0 && value.Object is StreamValue
            && _byKey.TryGetValue(database, out Dict<List<BlockedClient>>? byKey)
            && byKey.IndexOf(key) is >= 0 and int index
            && byKey.ValueAt(index).Exists(static client => client.IsInGroup))
        {
            MakeReady(database, byKey.KeyArrayAt(index));
        }
    }

    /// <summary>All keys of a database go.</summary>
    public void AllKeysGo(int database)
    {
        foreach (BlockedClient client in _byId.Values)
        {
            foreach (byte[] key in client.IsInGroup && client.Database == database ? client.Keys : [])
                MakeReady(database, key);
        }
    }

    /// <summary>
    /// A database is about to get other keys: clients that wait for one of those, or for a stream that goes, may be
    /// served after the command.
    /// </summary>
    public void KeysChange(int database, Keyspace before, Keyspace after)
    {
        foreach (BlockedClient client in _byId.Values)
        {
            foreach (byte[] key in client.Database == database ? client.Keys : [])
            {
                if (!after.Peek(key).IsNone || (client.IsInGroup && before.Peek(key).Type == RedisType.Stream))
                    MakeReady(database, key);
            }
        }
    }

    /// <summary>
    /// The next key that appeared, in order of appearance, with those who wait for it in order of arrival.
    /// </summary>
    public bool TryTakeReady(out byte[] key, out BlockedClient[] waiting)
    {
        waiting = [];
        (int database, key) = _ready.TryDequeue(out (int, byte[]) ready) ? ready : (0, null!);
        if (key is null)
            return false;
        if (_byKey.TryGetValue(database, out Dict<List<BlockedClient>>? byKey)
            && byKey.IndexOf(key) is >= 0 and int index)
        {
            waiting = [.. byKey.ValueAt(index)];
        }

        return true;
    }

    /// <summary>Ends the suspension of waiters: they are served after the entry, if their keys allow it.</summary>
    public void Reactivate(IEnumerable<BlockedClient> clients)
    {
        HashSet<List<BlockedClient>> queued = [];
        foreach (BlockedClient client in clients)
        {
            client.IsSuspended = false;
            Dict<List<BlockedClient>> byKey = _byKey[client.Database];
            foreach (byte[] key in client.Keys)
            {
                if (queued.Add(byKey.ValueAt(byKey.IndexOf(key))))
                    _ready.Enqueue((client.Database, key));
            }
        }
    }

    private void MakeReady(int database, byte[] key)
    {
        foreach ((int otherDatabase, byte[] other) in _ready)
        {
            if (otherDatabase == database && other.AsSpan().SequenceEqual(key))
                return;
        }

        _ready.Enqueue((database, key));
    }
}
