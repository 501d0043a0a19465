using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Limping;

/// <summary>
/// Observes this member, and writes the <see cref="EchoReport"/> that it sends with every echo and reply.
/// </summary>
internal sealed class SelfMonitor(
    RaftReplica replica, IRequestQueues queues, EchoPeers peers, ProcessorUse processor, RequestWaits waits)
{
    private QueuePositions _lastPolled;
    private TimeSpan? _workSeenAt; // when leader-only work last ran here; null if it never has

    /// <summary>What this member tells its peers. The object is reused, and only this class changes it.</summary>
    public EchoReport Report { get; } = new();

    /// <inheritdoc cref="IRequestQueues.OldestProposalBytes"/>
    public int OldestProposalBytes => queues.OldestProposalBytes;

    public static bool ServesRequests(RaftServer server) =>
        server.Configuration.Find(server.NodeId) is { Role: not MemberRole.Witness };

    /// <summary>Returns whether requests or entries have arrived since the last call.</summary>
    public bool PollNewRequests(RaftServer server)
    {
        QueuePositions before = _lastPolled;
        _lastPolled = new QueuePositions(queues.NewestRead, queues.NewestProposal, server.Cursors.Last);
        return _lastPolled != before;
    }

    /// <summary>Takes the measurements of one round, and copies the findings about the peers into the report.</summary>
    public void Measure(RaftServer server, bool wasUnready, TimeSpan now)
    {
        foreach (EchoPeer peer in peers.All)
            Report.Findings[peer.Id] = peer.Finding;

        if (ServesRequests(server))
            SampleWaits(server, wasUnready, now);
    }

    /// <summary>Rewrites the figures and all flags of <see cref="Report"/>, and keeps its findings.</summary>
    /// <param name="server">This member's Raft state.</param>
    /// <param name="timeToEndLeaderWork">
    /// The time to stop the leader-only work, a job that the embedding program runs on the leader; zero if none runs.
    /// </param>
    /// <param name="isUnready">Whether this member tells load balancers to send it no clients.</param>
    /// <param name="mayReplaceLeader">False if replacing slow leaders is turned off, or paused by a cooldown.</param>
    /// <param name="extraFlags">The flags that ask the peers to measure too.</param>
    /// <param name="now">The time.</param>
    public void UpdateReport(
        RaftServer server, TimeSpan timeToEndLeaderWork, bool isUnready, bool mayReplaceLeader, EchoFlags extraFlags,
        TimeSpan now)
    {
        bool isLeaderWorkRunning = timeToEndLeaderWork > TimeSpan.Zero;
        if (isLeaderWorkRunning)
            _workSeenAt = now;

        Report.TimeToEndLeaderWork = timeToEndLeaderWork;
        Report.Term = server.Term;
        Report.Committed = server.Cursors.Committed;
        Report.Wait = waits.Current;
        Report.Load = processor.MeasureLoad(now);

        bool seesNetworkDelay = SeesNetworkDelay(now);
        Report.Flags = extraFlags;
        Report.Set(EchoFlags.AgreesToReplacement, mayReplaceLeader && MayReplacementHelp(seesNetworkDelay, now));
        Report.Set(EchoFlags.IsUnready, isUnready);
        Report.Set(EchoFlags.CanLead, CanLead(server));
        Report.Set(EchoFlags.IsStarved, processor.IsStarved);
        Report.Set(EchoFlags.SeesNetworkDelay, seesNetworkDelay);
        Report.Set(EchoFlags.SendsCatchUp, MayBeDelayedByCatchUp(server));
    }

    public void ForgetFindingsAndWaits()
    {
        Report.Findings.Clear();
        waits.Reset();
    }

    private void SampleWaits(RaftServer server, bool wasUnready, TimeSpan now)
    {
        // An entry up to awaitedIndex counts as a waiting request until it is applied. A leader includes uncommitted
        // entries, so that slow replication shows in its wait even if it has no clients of its own.
        long awaitedIndex = server.Role == RaftRole.Leader ? server.Cursors.Last : server.Cursors.Committed;

        // Load balancers send an unready member no new clients, so its queues may empty while it is still slow. To
        // avoid seeming healthy, it also awaits the entries that its peers have committed.
        if (wasUnready)
            awaitedIndex = Math.Max(awaitedIndex, peers.HighestCommitted(now));

        QueuePositions completed = new(queues.CompletedRead, queues.CompletedProposal, replica.Loop.AppliedIndex);
        QueuePositions awaited = new(queues.NewestRead, queues.NewestProposal, awaitedIndex);
        waits.Sample(completed, awaited, now);
    }

    /// <summary>
    /// If leader-only work slows the leader, replacing it is useless, because the work moves to the successor. So a
    /// member that has run such work lately does not agree, unless it sees that its network is the cause. Only the
    /// leader runs such work, so a follower agrees unless it was the leader until a few seconds ago.
    /// </summary>
    private bool MayReplacementHelp(bool seesNetworkDelay, TimeSpan now)
    {
        bool hasWorkedRecently = _workSeenAt is { } seenAt && now - seenAt < Thresholds.WorkMemory;
        return seesNetworkDelay || !hasWorkedRecently;
    }

    private bool CanLead(RaftServer server)
    {
        bool isEligible = server.Configuration.Find(server.NodeId)?.CanLead() == true;
        bool hasSoundData = server is { NeedsSnapshot: false, HeldAt: 0, DamagedAt: 0 }; // nothing stops the applying
        bool hasUsableDisk = !replica.Disk.IsFull && !replica.Acknowledgers.IsOwnDiskStalled;
        return isEligible && hasSoundData && hasUsableDisk;
    }

    /// <summary>
    /// Tells a slow network from a slow process. A pause of this process, such as a garbage collection, delays both its
    /// timers and its echoes. If the echoes to a majority are delayed much more than the timers, it is the network.
    /// </summary>
    private bool SeesNetworkDelay(TimeSpan now)
    {
        TimeSpan explained = Thresholds.Margin + (Thresholds.PausesPerRoundTrip * processor.LongestPause.At(now));
        int delayedVoters = 0;
        foreach (EchoPeer peer in peers.All)
        {
            if (peer.Member.IsVoter && peer.LongestDelay.At(now) > explained)
                delayedVoters++;
        }

        // With three voters, both peers must be delayed. A delay to only one of them may be that peer's fault.
        return delayedVoters >= peers.MajoritySize;
    }

    /// <summary>Whether this leader's answers may be late only because it sends a lagging member much data.</summary>
    private bool MayBeDelayedByCatchUp(RaftServer server)
    {
        if (server.Role != RaftRole.Leader || !peers.IsAnyCatchingUp)
            return false;

        // Raft limits the data in flight, so that delay is short. Starvation or long waits have another cause.
        return !processor.IsStarved && waits.Current < Thresholds.LongWait;
    }
}
