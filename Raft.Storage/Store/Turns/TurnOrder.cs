namespace Raft.Storage.Store;

/// <summary>
/// An entry by which a node gives up its place in the <see cref="TurnOrder"/>, and may take the last one. It has the
/// session (8 bytes), the allowance in milliseconds (4), whether everything is hot (1), and the keys.
/// </summary>
/// <param name="Session">That of the node's commits.</param>
/// <param name="Allowance">How long the others wait for the node's turn to end; zero if it wants none.</param>
/// <param name="Keys">The keys whose writers must wait for a turn, as long as this claim stands.</param>
internal sealed record TurnClaim(long Session, TimeSpan Allowance, HotKeys Keys)
{
    public const int HeaderSize = 1 + sizeof(long) + sizeof(int) + 1;

    public bool WantsTurn => Allowance > TimeSpan.Zero;

    public static TurnClaim Read(ReadOnlySpan<byte> entry)
    {
        ByteReader header = new(entry, from: 1);
        HotKeys keys = HotKeys.Read(new OperationReader(entry, from: HeaderSize));
        TurnClaim claim = new(header.Long(), TimeSpan.FromMilliseconds(header.Int()), keys);
        keys.IsEverything = header.Byte() != 0;
        return claim;
    }

    public byte[] Encode()
    {
        OperationWriter writer = new(HeaderSize);
        if (WantsTurn && !Keys.IsEverything)
            Keys.Write(ref writer);

        byte[] entry = writer.Finish();
        int milliseconds = (int)Math.Min(Math.Ceiling(Allowance.TotalMilliseconds), int.MaxValue);
        new ByteWriter(entry.AsSpan(0, HeaderSize)).Put((byte)StoreEntryKind.Claim).Put(Session).Put(milliseconds)
            .Put((byte)(Keys.IsEverything ? 1 : 0)).End();
        return entry;
    }
}

/// <summary>
/// The nodes that want a turn at the hot keys, in the order of their claims in the log. The first one holds the turn.
/// Not thread-safe.
/// </summary>
/// <remarks>
/// This is only advice, which no entry reads and no snapshot has. Each node drops a silent holder by its own clock, and
/// a node that has missed claims knows too few. So two nodes may both think that they hold the turn, which only costs
/// conflicts. They agree again once each has sent its next claim.
/// </remarks>
internal sealed class TurnOrder
{
    private const int MaxClaims = 64;

    private readonly List<TurnClaim> _claims = [];

    public int Count => _claims.Count;

    public TurnClaim? Holder => _claims.Count == 0 ? null : _claims[0];

    /// <summary>When the holder's turn began.</summary>
    public TimeSpan HeldSince { get; private set; }

    public bool Contains(long session) => IndexOf(session) >= 0;

    public void Apply(TurnClaim claim, TimeSpan now)
    {
        DropLapsed(now);
        int place = IndexOf(claim.Session);
        if (place == 0 || _claims.Count == 0)
            HeldSince = now;

        if (place >= 0)
            _claims.RemoveAt(place);

        if (claim.WantsTurn && _claims.Count < MaxClaims)
            _claims.Add(claim);
    }

    /// <summary>Ends the turns of holders that have used up their allowance.</summary>
    public void DropLapsed(TimeSpan now)
    {
        while (Holder is { } holder && now - HeldSince > holder.Allowance)
        {
            HeldSince += holder.Allowance;
            _claims.RemoveAt(0);
        }
    }

    public bool IsHot(string table, string key)
    {
        foreach (TurnClaim claim in _claims)
        {
            if (claim.Keys.Contains(table, key))
                return true;
        }

        return false;
    }

    private int IndexOf(long session)
    {
        for (int index = 0; index < _claims.Count; index++)
        {
            if (_claims[index].Session == session)
                return index;
        }

        return -1;
    }
}
