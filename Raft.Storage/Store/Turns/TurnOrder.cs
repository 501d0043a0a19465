namespace Raft.Storage.Store;

/// <summary>
/// An entry by which a <see cref="TurnLane"/> gives up its place in the <see cref="TurnOrder"/>, and may take the last
/// one. It has the lane's id (8 bytes), the allowance in milliseconds (4), whether everything is hot (1), an empty
/// range of each table, and the keys. A claim without empty ranges, as from release 0.15.0, is for all tables.
/// </summary>
/// <param name="Lane">The lane's id.</param>
/// <param name="Allowance">How long the others wait for the lane's turn to end; zero if it wants none.</param>
/// <param name="Tables">The tables at which it wants a turn.</param>
/// <param name="Keys">The keys whose writers must wait for a turn, as long as this claim stands.</param>
internal sealed record TurnClaim(long Lane, TimeSpan Allowance, TableSet Tables, HotKeys Keys)
{
    public const int HeaderSize = 1 + sizeof(long) + sizeof(int) + 1;

    public bool WantsTurn => Allowance > TimeSpan.Zero;

    public static TurnClaim Read(ReadOnlySpan<byte> entry)
    {
        TableSet tables = TableSet.Empty;
        HotKeys keys = new(long.MaxValue);
        for (OperationReader reads = new(entry, from: HeaderSize); reads.MoveNext();)
        {
            if (reads.Range.To is "")
                tables = tables.With(reads.Table);
            else
                keys.Add(reads.Range, isRequired: true);
        }

        ByteReader header = new(entry, from: 1);
        TurnClaim claim =
            new(header.Long(), TimeSpan.FromMilliseconds(header.Int()), tables.Count > 0 ? tables : TableSet.All, keys);
        keys.IsEverything = header.Byte() != 0;
        return claim;
    }

    public byte[] Encode()
    {
        OperationWriter writer = new(HeaderSize);
        if (WantsTurn && !Keys.IsEverything)
        {
            foreach (string table in Tables.Names)
                writer.Scan(new KeyRange(table, To: ""), count: 0, fingerprints: 0);

            Keys.Write(ref writer);
        }

        byte[] entry = writer.Finish();
        int milliseconds = (int)Math.Min(Math.Ceiling(Allowance.TotalMilliseconds), int.MaxValue);
        new ByteWriter(entry.AsSpan(0, HeaderSize)).Put((byte)StoreEntryKind.Claim).Put(Lane).Put(milliseconds)
            .Put((byte)(Keys.IsEverything ? 1 : 0)).End();
        return entry;
    }
}

/// <summary>The place of one claim in the <see cref="TurnOrder"/>.</summary>
internal sealed class TurnPlace(TurnClaim claim)
{
    public TurnClaim Claim => claim;

    /// <summary>The earlier claims that share a table with this one.</summary>
    public int Ahead { get; set; }

    /// <summary>The later claims that share a table with this one.</summary>
    public int Behind { get; set; }

    public bool HoldsTurn => Ahead == 0;

    /// <summary>When its turn began.</summary>
    public TimeSpan HeldSince { get; set; }

    public TimeSpan LapsesAt => HoldsTurn ? HeldSince + claim.Allowance : TimeSpan.MaxValue;
}

/// <summary>
/// The lanes of all nodes that want a turn, in the order of their claims in the log. A claim holds the turn at its
/// tables once no earlier one shares any of them. So none starves, and since all wait only for earlier ones, none wait
/// for each other in a circle. Not thread-safe.
/// </summary>
/// <remarks>
/// This is only advice, which no entry reads and no snapshot has. Each node drops a silent holder by its own clock, and
/// a node that has missed claims knows too few. So two lanes may both think that they hold a turn, which only costs
/// conflicts. They agree again once each has sent its next claim.
/// </remarks>
internal sealed class TurnOrder
{
    public const int MaxClaims = 1024;

    private readonly List<TurnPlace> _places = [];
    private readonly Dictionary<long, TurnPlace> _byLane = [];
    private TurnPlace? _firstToLapse;

    public int Count => _places.Count;

    public IEnumerable<TurnClaim> Claims => _places.Select(place => place.Claim);

    public TurnPlace? PlaceOf(long lane) => _byLane.GetValueOrDefault(lane);

    /// <summary>Returns the tables at which the order may have changed.</summary>
    public TableSet Apply(TurnClaim claim, TimeSpan now)
    {
        DropLapsed(now);
        TurnPlace? former = PlaceOf(claim.Lane);
        if (former is not null)
            Remove(former, now);

        if (claim.WantsTurn && _places.Count < MaxClaims)
            Append(new TurnPlace(claim) { HeldSince = now });

        _firstToLapse = _places.MinBy(place => place.LapsesAt);
        return (former?.Claim ?? claim).Tables;
    }

    /// <summary>Ends the turns of holders that have used up their allowance.</summary>
    public void DropLapsed(TimeSpan now)
    {
        while (_firstToLapse is { } holder && now > holder.LapsesAt)
        {
            Remove(holder, holder.LapsesAt);
            _firstToLapse = _places.MinBy(place => place.LapsesAt);
        }
    }

    public bool IsHot(string table, string key)
    {
        foreach (TurnPlace place in _places)
        {
            if (place.Claim.Tables.Contains(table) && place.Claim.Keys.Contains(table, key))
                return true;
        }

        return false;
    }

    private void Append(TurnPlace added)
    {
        foreach (TurnPlace place in _places.Where(place => place.Claim.Tables.Overlaps(added.Claim.Tables)))
        {
            place.Behind++;
            added.Ahead++;
        }

        _places.Add(added);
        _byLane.Add(added.Claim.Lane, added);
    }

    private void Remove(TurnPlace removed, TimeSpan now)
    {
        int index = _places.IndexOf(removed);
        _places.RemoveAt(index);
        _byLane.Remove(removed.Claim.Lane);
        foreach ((int other, TurnPlace place) in _places.Index())
        {
            if (!place.Claim.Tables.Overlaps(removed.Claim.Tables))
                continue;

            if (other < index)
                place.Behind--;
            else if (--place.Ahead == 0)
                place.HeldSince = now;
        }
    }
}
