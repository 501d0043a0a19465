namespace Raft.Storage.Limping;

/// <summary>
/// Decides whether echoes are worth sending. They are while clients use any member, and a little longer if something
/// looks slow. An idle cluster sends them only to learn the usual round trip to a new peer.
/// </summary>
internal sealed class EchoDemand(
    EchoPeers peers, EchoExchange exchange, RequestWaits waits, LeaderReplacement replacement)
{
    // A suspicion keeps the echoes going for this long after the last request, so that light use reaches a verdict.
    private static readonly TimeSpan SuspicionTime = TimeSpan.FromSeconds(10);

    // When this or another member last saw a client's request.
    private TimeSpan _lastRequestAt;

    /// <summary>Whether this member has seen requests of clients since its last echo.</summary>
    public bool HasNewRequests { get; private set; }

    /// <summary>Whether another member has asked this one to measure since its last echo.</summary>
    public bool IsAskedByPeer { get; private set; }

    public bool WantsEchoes(TimeSpan now) =>
        HasNewRequests || IsAskedByPeer || HasSuspicion(now) || exchange.CanReachNewPeer();

    /// <summary>Whether this member's requests, the leader or another peer look slow, in a cluster in use.</summary>
    public bool HasSuspicion(TimeSpan now)
    {
        if (now - _lastRequestAt >= SuspicionTime)
            return false;

        return waits.HasRecentWaits
            || replacement.IsWaitingOrAttempting
            || peers.All.Exists(static peer => peer.IsSuspect);
    }

    /// <summary>The flags with which an echo asks the peers to send echoes too. Replies never carry them.</summary>
    public EchoFlags FlagsForPeers(TimeSpan now)
    {
        EchoFlags flags = HasNewRequests ? EchoFlags.InUse : EchoFlags.None;
        return HasSuspicion(now) ? flags | EchoFlags.Suspects : flags;
    }

    public void OnRequests(TimeSpan now)
    {
        _lastRequestAt = now;
        HasNewRequests = true;
    }

    /// <summary>
    /// A peer asks for echoes if it has requests or a suspicion. That does not set <see cref="HasNewRequests"/>, which
    /// is sent back to the peers, or the members would keep each other awake for ever.
    /// </summary>
    public void OnPeerReport(EchoReport report, TimeSpan now)
    {
        if (report.Has(EchoFlags.InUse))
            _lastRequestAt = now;

        if (report.Has(EchoFlags.InUse) || report.Has(EchoFlags.Suspects))
            IsAskedByPeer = true;
    }

    public void OnEchoSent()
    {
        HasNewRequests = false;
        IsAskedByPeer = false;
    }
}
