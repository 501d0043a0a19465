using Raft.Core;
using Raft.Storage;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Knows whether this node may have missed a CLIENT PAUSE, which skips the members that are not connected. That is so
/// after a start, a freeze or a partition, but not after an ordinary election. The node then holds new writes back
/// until <see cref="GroupPause"/> has asked the group. Thread-safe.
/// </summary>
/// <remarks>
/// Without a leader it holds nothing back, because the rules of an outage apply. The same holds once the node has heard
/// a leader for a while without reaching it. It cannot ask then, but that leader has had time to repeat a pause.
/// </remarks>
internal sealed class PauseDoubt(IGroupView group, RaftSection options)
{
    private readonly Lock _lock = new();
    private volatile Cause _cause = Cause.Absence;
    private Completion? _ended;
    private long _tickedAt = Platform.TickCount;
    private long _reachedLeaderAt;
    private long _termOfLastLeader;

    // Whether the node has known a leader without a link to it for raft.connection-timeout, and when that wait began.
    private volatile bool _onlyHearsLeader;
    private long _awaitsLinkSince = Platform.TickCount;

    // The number of the inquiry whose end counts, and whether that inquiry has begun.
    private long _inquiry;
    private bool _hasInquiryBegun;

    private enum Cause
    {
        None,

        /// <summary>The node has lost its leader, and does not know yet which of the two was away.</summary>
        LostLeader,

        Absence,
    }

    /// <summary>Whether new writes must wait. After a freeze, requests may arrive before the first tick.</summary>
    /// <remarks>That tick records the cause before it ends <see cref="HasFrozen"/>, so that is read first.</remarks>
    public bool HoldsWrites => (HasFrozen || (_cause != Cause.None && !_onlyHearsLeader)) && group.State.Leader != 0;

    // The others close their links to a member that is silent for this long.
    private bool HasFrozen =>
        Platform.TickCount - Volatile.Read(ref _tickedAt) > Math.Max(options.ResponseTimeout.TotalMilliseconds, 1000);

    /// <summary>Completes when writes are no longer held back.</summary>
    public Task WaitForEndAsync()
    {
        lock (_lock)
            return HoldsWrites ? (_ended ??= new Completion()).Task : Task.CompletedTask;
    }

    /// <summary>Returns the number of an inquiry that the caller must make, or null.</summary>
    public long? OnTick()
    {
        lock (_lock)
        {
            if (HasFrozen)
            {
                Raise(Cause.Absence);
                _awaitsLinkSince = Platform.TickCount;
            }

            Volatile.Write(ref _tickedAt, Platform.TickCount);
            return Update(group.State);
        }
    }

    /// <inheritdoc cref="OnTick"/>
    public long? OnStateChanged(in RaftChange state)
    {
        lock (_lock)
        {
            if (_cause == Cause.Absence)
                Raise(Cause.Absence); // a former leader may never answer
            else if (state.Leader == 0)
                Raise(Cause.LostLeader);
            else if (_cause == Cause.LostLeader)
                _cause = state.Term == _termOfLastLeader ? Cause.Absence : Cause.None;

            if (state.Leader != 0)
                _termOfLastLeader = state.Term;

            return Update(state);
        }
    }

    /// <summary>An inquiry has ended, with or without an answer.</summary>
    public void OnInquiryEnded(long inquiry)
    {
        lock (_lock)
        {
            if (inquiry == _inquiry)
                _cause = Cause.None;

            ReleaseIfDue();
        }
    }

    /// <summary>Records a cause of doubt, which an inquiry that has already begun cannot remove.</summary>
    private void Raise(Cause cause)
    {
        _cause = cause;
        _inquiry++;
        _hasInquiryBegun = false;
    }

    private long? Update(in RaftChange state)
    {
        bool leads = state.Role == RaftRole.Leader;
        bool reachesLeader = leads || group.IsConnected(state.Leader);
        if (reachesLeader)
            _reachedLeaderAt = Platform.TickCount;
        else if (IsCutOff())
            Raise(Cause.Absence);

        if (reachesLeader || state.Leader == 0)
            _awaitsLinkSince = Platform.TickCount;

        _onlyHearsLeader = Platform.TickCount - _awaitsLinkSince > options.ConnectionTimeout.TotalMilliseconds;
        if (leads && _cause == Cause.Absence && CountConnected() == 0)
            _cause = Cause.None; // there is nobody to ask

        ReleaseIfDue();
        if (_cause != Cause.Absence || !reachesLeader || _hasInquiryBegun)
            return null;

        _hasInquiryBegun = true;
        return _inquiry;
    }

    /// <summary>Links outlast a partition that drops packets, so a long time without a leader counts too.</summary>
    private bool IsCutOff() => CountConnected() + 1 < Majority.Of(group.Links.Count + 1)
        || Platform.TickCount - _reachedLeaderAt > options.ConnectionTimeout.TotalMilliseconds;

    private int CountConnected()
    {
        IReadOnlyList<PeerLink> links = group.Links;
        int connected = 0;
        for (int i = 0; i < links.Count; i++)
            connected += links[i].IsConnected ? 1 : 0;

        return connected;
    }

    private void ReleaseIfDue()
    {
        if (HoldsWrites)
            return;

        _ended?.SetResult();
        _ended = null;
    }
}
