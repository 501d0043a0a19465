namespace Raft.Core;

/// <summary>
/// Membership changes: one voter at a time, so that the majorities of consecutive configurations overlap (thesis,
/// sections 4.1 and 4.2), or several through joint consensus (section 4.3). A change takes effect when it is appended,
/// and the next change may begin once the previous one is committed. A member is added as a non-voter. On promotion,
/// the configuration records its store id, a random id of its data directory that later reveals a wiped disk. A
/// non-voter's store id is 0.
/// </summary>
/// <remarks>
/// A non-voter catches up in rounds: each ends when the member has reached the index that was the leader's last when
/// the round began (CatchUpTarget).
/// </remarks>
internal sealed class Membership(RaftState state)
{
    /// <summary>
    /// Whether both the latest configuration and an entry of this term are committed. If a leader could begin a change
    /// before it has committed an entry of its own term, two leaders could each commit a change with majorities that do
    /// not overlap.
    /// </summary>
    private bool IsConfigurationCommitted =>
        state.Leadership is { } leadership
        && state.Committed >= leadership.FirstIndex
        && state.Committed >= state.Configurations.LatestIndex;

    /// <summary>Whether a new change may begin. A joint configuration must be completed first.</summary>
    private bool IsChangeAllowed => IsConfigurationCommitted && !state.Configuration.IsJoint;

    /// <summary>Makes this server the only member of a new cluster.</summary>
    public void Bootstrap(string address)
    {
        ThrowIfInCluster();
        state.AdoptTerm(state.Term + 1, votedFor: 0);
        Append(ClusterConfiguration.Empty.With(new Member(state.NodeId, IsVoter: true, address, state.StoreId)));
    }

    /// <summary>
    /// Bootstraps a cluster of several servers. Each writes the same first entry, and the first leader commits it. Does
    /// nothing if that entry has already been replicated to this server.
    /// </summary>
    public void BootstrapTogether(ClusterConfiguration founders)
    {
        EntryId first = new(Term: 1, Index: 1);
        byte[] payload = founders.Encode();

        bool isAlreadyInLog = state.Contains(first) && state.Log.Base == EntryId.None
            && state.Log.Slice(first.Index, maxCount: 1, long.MaxValue).Span[0].Payload.Span.SequenceEqual(payload);
        if (isAlreadyInLog)
            return;

        ThrowIfInCluster();
        if (state.Term == 0)
            state.AdoptTerm(first.Term, votedFor: 0);

        state.Append(new LogEntry(first, EntryType.Configuration, Time: 0, payload));
    }

    private void ThrowIfInCluster()
    {
        // A server that knows a leader, or is installing a snapshot, has already been added to a cluster.
        if (state.Log.Last != EntryId.None || state.Configuration.UsedIds.Count > 0 || state.Leader != 0
            || state.Installing is not null)
        {
            throw new InvalidOperationException("Only a server that never belonged to a cluster can bootstrap one.");
        }
    }

    /// <summary>Forces a configuration with this server as its only member, without a quorum.</summary>
    public void RecoverAlone(long minTerm)
    {
        if (state.Configuration.UsedIds.Count == 0)
            throw new InvalidOperationException("Only a member of a cluster can be recovered alone.");

        if (state.IsWitness)
            throw new InvalidOperationException("A witness has no data to recover from.");

        if (state.Installing is not null)
        {
            throw new InvalidOperationException(
                "A snapshot is being installed. Call SnapshotInstalled or SnapshotRejected first.");
        }

        string address = state.Configuration.Find(state.NodeId)?.Address ?? "";
        ClusterConfiguration alone = state.Configuration;
        foreach (Member member in state.Configuration.Members)
            alone = alone.Without(member.Id);

        state.BecomeFollower(Math.Max(state.Term + 1, minTerm), leader: 0, "forced recovery as the only member");
        Append(alone.With(new Member(state.NodeId, IsVoter: true, address, state.StoreId)));
    }

    /// <summary>Adds a non-voter. The id of a current or former member cannot be used again.</summary>
    public ProposeResult Add(int nodeId, string address, MemberRole role, out EntryId id)
    {
        id = default;
        if (!IsChangeAllowed)
            return ProposeResult.ChangeInProgress;

        if (nodeId <= 0 || state.Configuration.UsedIds.Contains(nodeId))
            return ProposeResult.InvalidChange;

        id = Append(state.Configuration.With(new Member(nodeId, IsVoter: false, address) { Role = role }));
        return ProposeResult.Accepted;
    }

    /// <summary>Changes a member's address. Quorums are unaffected.</summary>
    public ProposeResult Move(int nodeId, string address, out EntryId id)
    {
        id = default;
        if (!IsChangeAllowed)
            return ProposeResult.ChangeInProgress;

        if (state.Configuration.Find(nodeId) is not { } member)
            return ProposeResult.InvalidChange;

        id = Append(state.Configuration.With(member with { Address = address }));
        return ProposeResult.Accepted;
    }

    public ProposeResult Remove(int nodeId, out EntryId id)
    {
        id = default;
        if (!IsChangeAllowed)
            return ProposeResult.ChangeInProgress;

        ClusterConfiguration rest = state.Configuration.Without(nodeId);
        if (state.Configuration.Find(nodeId) is null || !HasEligibleLeader(rest))
            return ProposeResult.InvalidChange;

        id = Append(rest);
        return ProposeResult.Accepted;
    }

    /// <summary>
    /// Takes a member's vote for the time being. Unlike with ChangeRole, the member keeps its role, so the next leader
    /// promotes it again. For quorums this is the same as removing one voter.
    /// </summary>
    public ProposeResult Demote(int nodeId, out EntryId id)
    {
        id = default;
        if (!IsChangeAllowed)
            return ProposeResult.ChangeInProgress;

        if (state.Configuration.Find(nodeId) is not { IsVoter: true } voter
            || !HasEligibleLeader(state.Configuration.Without(nodeId)))
        {
            return ProposeResult.InvalidChange;
        }

        state.Leadership!.Demoted.Add(nodeId);
        id = Append(state.Configuration.With(voter with { IsVoter = false, StoreId = 0 }));
        return ProposeResult.Accepted;
    }

    /// <summary>
    /// Changes a member's role. A new learner loses its vote with this entry; a new voter is promoted by a later entry,
    /// once it has caught up.
    /// </summary>
    public ProposeResult ChangeRole(int nodeId, MemberRole role, out EntryId id)
    {
        id = default;
        if (!IsChangeAllowed)
            return ProposeResult.ChangeInProgress;

        // A member cannot become or stop being a witness, because it would have to discard or acquire all the data.
        if (state.Configuration.Find(nodeId) is not { } member
            || (role == MemberRole.Witness) != (member.Role == MemberRole.Witness))
        {
            return ProposeResult.InvalidChange;
        }

        Member changed = member with { Role = role };
        if (role == MemberRole.Learner && member.IsVoter)
        {
            if (!HasEligibleLeader(state.Configuration.Without(nodeId)))
                return ProposeResult.InvalidChange;

            changed = changed with { IsVoter = false, StoreId = 0 };
        }

        state.Leadership!.Demoted.Remove(nodeId);
        id = Append(state.Configuration.With(changed));
        return ProposeResult.Accepted;
    }

    /// <summary>
    /// Appends a joint configuration that promotes some members and removes some voters. Both the old and the new
    /// majority are required until it is committed and <see cref="FinishReplacement"/> appends the final configuration.
    /// </summary>
    public ProposeResult ReplaceVoters(
        IReadOnlyCollection<int> incoming, IReadOnlyCollection<int> outgoing, out EntryId id)
    {
        id = default;
        if (!IsChangeAllowed)
            return ProposeResult.ChangeInProgress;

        ClusterConfiguration joint = state.Configuration;
        foreach (int nodeId in outgoing)
        {
            if (joint.Find(nodeId) is not { IsVoter: true, Vote: MemberVote.Always } voter)
                return ProposeResult.InvalidChange;

            joint = joint.With(voter with { Vote = MemberVote.Outgoing });
        }

        foreach (int nodeId in incoming)
        {
            if (joint.Find(nodeId) is not { IsVoter: false } member)
                return ProposeResult.InvalidChange;

            if (state.Leadership!.Find(nodeId) is not { } peer || !IsReadyToReplaceVoter(peer))
                return ProposeResult.NotCaughtUp;

            joint = joint.With(member with
            {
                IsVoter = true,
                StoreId = peer.StoreId,
                Role = member.Role == MemberRole.Witness ? MemberRole.Witness : MemberRole.Voter,
                Vote = MemberVote.Incoming,
            });
        }

        // Refuse a change that names nobody, or that leaves no voter with the data.
        if (!joint.IsJoint || !joint.Members.Any(each => each.IsFullVoter && each.Vote != MemberVote.Outgoing))
            return ProposeResult.InvalidChange;

        state.Leadership!.Demoted.ExceptWith(incoming);
        id = Append(joint);
        return ProposeResult.Accepted;
    }

    /// <summary>
    /// Appends the final configuration once the joint one is committed, even if an earlier leader began the change.
    /// </summary>
    /// <returns>Whether an entry was appended.</returns>
    public bool FinishReplacement()
    {
        if (!IsConfigurationCommitted || !state.Configuration.IsJoint)
            return false;

        ClusterConfiguration rest = state.Configuration;
        foreach (Member member in state.Configuration.Members)
        {
            rest = member.Vote switch
            {
                MemberVote.Outgoing => rest.Without(member.Id),
                MemberVote.Incoming => rest.With(member with { Vote = MemberVote.Always }),
                _ => rest,
            };
        }

        Append(rest);
        return true;
    }

    /// <summary>
    /// Whether ReplaceVoters may promote a peer. Unlike PromoteCaughtUp, it must decide at once and cannot time another
    /// round. It requires that all committed entries were sent, except to a witness, whose entries wait for heartbeats.
    /// </summary>
    private bool IsReadyToReplaceVoter(Peer peer) =>
        peer is { State: PeerState.Replicate, IsDisconnected: false }
        && peer.RespondedWithin(state.Now, state.Options.ElectionTimeout)
        && peer.Match >= peer.CatchUpTarget
        && (peer.IsWitness || peer.Next > state.Committed);

    public bool IsMember => state.Configuration.Find(state.NodeId) is not null;

    /// <summary>
    /// Whether this leader's own removal or demotion is committed, so that it must step down (thesis, section 4.2.2).
    /// </summary>
    public bool IsLeaderRemoved =>
        !state.IsVoter && state.Leadership is not null && state.Committed >= state.Configurations.LatestIndex;

    /// <summary>
    /// Promotes a non-voter that has caught up: it completed a catch-up round within an election timeout (thesis,
    /// section 4.2.1) and responded in this tick. Promoting a lagging or dead member could cost the cluster its
    /// majority.
    /// </summary>
    /// <returns>Whether an entry was appended.</returns>
    public bool PromoteCaughtUp()
    {
        if (state.Leadership is not { HasPendingVoters: true } leadership)
            return false;

        foreach (Peer peer in leadership.Peers)
        {
            // The promotion records the peer's store id, which is 0 until the peer has replied.
            bool mayBePromoted = peer.IsPendingVoter && !leadership.Demoted.Contains(peer.Id) && peer.StoreId != 0;
            if (!mayBePromoted)
                continue;
            if (peer.Match < peer.CatchUpTarget || !peer.RespondedWithin(state.Now, TimeSpan.Zero))
                continue;

            if (state.Now - peer.CatchUpBegan >= state.Options.ElectionTimeout)
            {
                // The round took too long, so the peer may be far behind again.
                peer.BeginCatchUpRound(state.Log.Last.Index, state.Now);
            }
            else if (IsChangeAllowed)
            {
                Member member = state.Configuration.Find(peer.Id)!;
                Append(state.Configuration.With(member with { IsVoter = true, StoreId = peer.StoreId }));
                return true;
            }
        }

        return false;
    }

    /// <summary>
    /// Whether the configuration has a voter that stores the data and is not known to have lost its disk.
    /// </summary>
    private bool HasEligibleLeader(ClusterConfiguration configuration) => configuration.Members.Any(
        member => member.IsFullVoter && state.Leadership!.Find(member.Id) is not { IsWiped: true });

    private EntryId Append(ClusterConfiguration configuration) =>
        state.AppendOwn(EntryType.Configuration, configuration.Encode());
}
