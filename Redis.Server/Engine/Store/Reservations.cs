using System.Runtime.InteropServices;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The elements that a waiter has taken from its keys, but that its client has not received yet. The client's node
/// claims the reservation with a log entry, and replies when that entry is applied. If the client or the node is gone,
/// the elements are put back.
/// </summary>
internal sealed class Reservation(BlockedClient waiter)
{
    public BlockedClient Waiter => waiter;

    /// <summary>What to put back: one item for a pop, and one for each stream that XREADGROUP NOACK has read.</summary>
    public List<TakenElements> Taken { get; } = new(1);

    /// <summary>
    /// The command's reply, if it was sent with a token; otherwise empty. When the reservation is claimed, this reply
    /// is stored for retries with that token.
    /// </summary>
    public byte[] TokenReply { get; set; } = [];

    /// <summary>Orders the reservations by age. Only that order is replicated state.</summary>
    public long Sequence { get; set; }
}

/// <summary>The reservations of all nodes' clients, which are replicated state.</summary>
internal sealed class Reservations
{
    private readonly Dictionary<EntryPosition, Reservation> _byWaiter = [];

    // These two are keyed by the SipHash of the token or key, so a lookup must also compare the bytes.
    private readonly Dictionary<ulong, Reservation> _byToken = [];
    private readonly Dictionary<ulong, HashSet<Reservation>> _byKey = [];
    private long _sequence;

    public int Count => _byWaiter.Count;

    /// <summary>Returns a copy, newest first. Putting the elements back in that order restores each list.</summary>
    public Reservation[] NewestFirst() =>
        Count == 0 ? [] : [.. _byWaiter.Values.OrderByDescending(static reservation => reservation.Sequence)];

    public Reservation? Find(EntryPosition waiter) => _byWaiter.GetValueOrDefault(waiter);

    /// <summary>The reservation of the request with this idempotency token, or null.</summary>
    public Reservation? Find(ReadOnlySpan<byte> token)
    {
        if (_byToken.Count == 0 || !_byToken.TryGetValue(SipHash.Hash(token), out Reservation? reservation))
            return null;

        return token.SequenceEqual(reservation.Waiter.Once!.Token) ? reservation : null;
    }

    /// <summary>
    /// Whether no later reservation belongs to a client of the same node. Only then may a client's disconnection put
    /// the elements back at once, because a node must undo its pops newest first.
    /// </summary>
    public bool IsNewestOfItsNode(Reservation reservation) => !_byWaiter.Values.Any(
        other => other.Sequence > reservation.Sequence && other.Waiter.Node == reservation.Waiter.Node);

    public void Add(Reservation reservation)
    {
        reservation.Sequence = ++_sequence;
        _byWaiter.Add(reservation.Waiter.Id, reservation);
        AddKeys(reservation);
        if (reservation.Waiter.Once is { } once)
            _byToken[SipHash.Hash(once.Token)] = reservation;
    }

    public void Remove(Reservation reservation)
    {
        _byWaiter.Remove(reservation.Waiter.Id);
        RemoveKeys(reservation);
        if (reservation.Waiter.Once is { } once)
            _byToken.Remove(SipHash.Hash(once.Token));
    }

    public void Clear()
    {
        _byWaiter.Clear();
        _byToken.Clear();
        _byKey.Clear();
    }

    /// <summary>Nothing is put back into a flushed database. The reservations can still be claimed.</summary>
    public void OnFlushing(int database) => Update(taken => taken.Database == database ? null : taken);

    /// <summary>
    /// Makes all reserved elements follow a command such as SWAPDB. The function returns an item's replacement, or null
    /// if its elements must never be put back.
    /// </summary>
    public void Update(Func<TakenElements, TakenElements?> change)
    {
        foreach (Reservation reservation in _byWaiter.Values)
            Update(reservation, database: null, key: default, change);
    }

    /// <summary>The same for the elements of one key.</summary>
    public void Update(int database, ReadOnlySpan<byte> key, Func<TakenElements, TakenElements?> change)
    {
        foreach (Reservation reservation in _byKey.GetValueOrDefault(SipHash.Hash(key))?.ToArray() ?? [])
            Update(reservation, database, key, change);
    }

    /// <summary>Applies a change to one reservation. If the database is null, all its keys are changed.</summary>
    private void Update(
        Reservation reservation, int? database, ReadOnlySpan<byte> key, Func<TakenElements, TakenElements?> change)
    {
        RemoveKeys(reservation);
        for (int i = reservation.Taken.Count - 1; i >= 0; i--)
        {
            TakenElements taken = reservation.Taken[i];
            if (database is not null && (taken.Database != database || !key.SequenceEqual(taken.Key)))
                continue;

            if (change(taken) is { } changed)
                reservation.Taken[i] = changed;
            else
                reservation.Taken.RemoveAt(i);
        }

        AddKeys(reservation);
    }

    private void AddKeys(Reservation reservation)
    {
        foreach (TakenElements taken in reservation.Taken)
        {
            ulong hash = SipHash.Hash(taken.Key);
            ref HashSet<Reservation>? ofKey = ref CollectionsMarshal.GetValueRefOrAddDefault(_byKey, hash, out _);
            ofKey ??= [];
            ofKey.Add(reservation);
        }
    }

    private void RemoveKeys(Reservation reservation)
    {
        foreach (TakenElements taken in reservation.Taken)
        {
            ulong hash = SipHash.Hash(taken.Key);
            if (!_byKey.TryGetValue(hash, out HashSet<Reservation>? ofKey))
                continue;

            bool wasListed = ofKey.Remove(reservation);
            if (wasListed && ofKey.Count == 0)
                _byKey.Remove(hash);
        }
    }
}
