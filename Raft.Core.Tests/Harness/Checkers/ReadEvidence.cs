namespace Raft.Core.Tests.Harness;

/// <summary>
/// The messages by which one incarnation of a node can know that a leader was not deposed when a read began. Reads are
/// named by <see cref="PendingRead.Number"/>, and times are microseconds of the node's own clock.
/// </summary>
internal sealed class ReadEvidence
{
    /// <summary>A request for a read index does not name its sender's disk.</summary>
    public const long AnyStore = 0;

    // As the leader of a term: when each round was first sent, and what each member's latest messages prove.
    private readonly Dictionary<long, long> _roundSent = [];
    private readonly Dictionary<(int Node, long Store), (long Reads, long RoundSent)> _heard = [];
    private long _term;

    /// <summary>The last read after whose beginning a majority is known to have followed one leader.</summary>
    public long Confirmed { get; set; }

    /// <summary>When the latest round that a majority has answered was sent; -1 if there is none.</summary>
    public long LeaseBegan { get; private set; } = -1;

    /// <summary>Whether this leader has asked another member to campaign, which ends all leases of its term.</summary>
    public bool HasHandedOver { get; set; }

    /// <summary>Forgets what concerns an earlier term.</summary>
    public ReadEvidence In(long term)
    {
        if (term != _term)
        {
            (_term, LeaseBegan, HasHandedOver) = (term, -1, false);
            _roundSent.Clear();
            _heard.Clear();
        }

        return this;
    }

    public void SendRound(long round, long now) => _roundSent.TryAdd(round, now);

    /// <summary>Records a message that a member sent in this term, after some reads had begun.</summary>
    /// <returns>Whether it proves anything new about reads or, if they are on, about leases.</returns>
    public bool Hear(int node, long store, long reads, long? leaseRound)
    {
        (long Reads, long RoundSent) before = Of(node, store);
        long sent = leaseRound is { } round ? _roundSent.GetValueOrDefault(round, -1) : -1;
        return before != (_heard[(node, store)] = (Math.Max(reads, before.Reads), Math.Max(sent, before.RoundSent)));
    }

    /// <summary>Concludes from the messages of a majority. The leader itself agrees at every moment.</summary>
    public void Count(ClusterConfiguration members, int self, long reads, long now)
    {
        Confirmed = Math.Max(Confirmed, Majorities.Reached(members, member => member.Id == self
            ? reads : Math.Max(Of(member.Id, member.StoreId).Reads, Of(member.Id, AnyStore).Reads)));
        LeaseBegan = Math.Max(LeaseBegan,
            Majorities.Reached(members, member => member.Id == self ? now : Of(member.Id, member.StoreId).RoundSent));
    }

    private (long Reads, long RoundSent) Of(int node, long store) => _heard.GetValueOrDefault((node, store), (0, -1));
}
