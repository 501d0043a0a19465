namespace Raft.Core.Simple;

internal enum MemberChangeKind { Add, Move, Remove }

/// <summary>A request to change one member. Without an address, an addition keeps the one that it has.</summary>
internal sealed record MemberChange(
    MemberChangeKind Kind, int NodeId, string? Address, TimeSpan Deadline, Action<RequestOutcome> OnOutcome)
{
    /// <summary>The leadership under which the change has begun; null until then.</summary>
    public Leadership? BegunUnder { get; set; }

    /// <summary>The index that an added voter must acknowledge, and the earliest round in which that counts.</summary>
    public (long Index, long Round)? Confirmation { get; set; }

    /// <summary>The running check that a voter can be spared.</summary>
    public RemovalCheck? Check { get; set; }

    public bool IsCompleteIn(ClusterConfiguration members) => (Kind, members.Find(NodeId)) switch
    {
        (MemberChangeKind.Remove, null) => members.UsedIds.Contains(NodeId),
        (MemberChangeKind.Move, { } member) => member.Address == Address,
        (MemberChangeKind.Add, { IsVoter: true } member) => Address is null || member.Address == Address,
        _ => false,
    };
}

/// <summary>Queues changes of the members, since Raft takes one at a time, and follows each to its end.</summary>
internal sealed class MemberChanges(RaftServer server, HeldOutputs outputs)
{
    private readonly RingBuffer<MemberChange> _changes = new();

    public void Add(MemberChange change) => _changes.Add(change);

    public void Advance()
    {
        for (int left = _changes.Count; left > 0; left--)
        {
            MemberChange change = _changes.Take();
            if ((change.BegunUnder is null ? Begin(change) : Follow(change)) is { } verdict)
                outputs.Report(change.OnOutcome, verdict);
            else
                _changes.Add(change);
        }
    }

    private static Verdict Wiped(int id) =>
        Verdict.Rejected($"Node {id} has lost its storage. Add it under a new id, and remove member {id}.");

    private Verdict? Begin(MemberChange change)
    {
        if (server.State.Leadership is not { } leadership)
            return Verdict.NotLeader;

        Member? member = server.Configuration.Find(change.NodeId);
        if (change.Kind == MemberChangeKind.Add && leadership.Find(change.NodeId) is { IsWiped: true })
            return Wiped(change.NodeId);

        bool removesVoter = change.Kind == MemberChangeKind.Remove && member is { IsVoter: true };
        if (removesVoter && !leadership.IsSoleVoter)
        {
            if (change.Check?.Leadership != leadership)
                change.Check = new RemovalCheck(server, change);

            (bool isSettled, string? objection) = change.Check.Evaluate();
            if (!isSettled)
                return null;
            if (objection is not null)
                return Verdict.Rejected($"The removal is refused, because {objection}.");

            change.Check = null; // if the removal must wait for another change, these answers will be too old
        }

        ProposeResult result = change.Kind switch
        {
            MemberChangeKind.Remove when change.IsCompleteIn(server.Configuration) => ProposeResult.Accepted,
            MemberChangeKind.Remove => server.RemoveMember(change.NodeId, out _),
            MemberChangeKind.Move => server.MoveMember(change.NodeId, change.Address!, out _),
            _ => BeginAddition(change, member),
        };
        if (result == ProposeResult.InvalidChange)
            return Verdict.Rejected(ExplainInvalid(change, member));
        if (result == ProposeResult.Accepted)
            change.BegunUnder = leadership;
        else if (server.State.Now >= change.Deadline)
            return Verdict.TryAgain("An earlier change of the members or of the leader has not ended.");

        return null;
    }

    private ProposeResult BeginAddition(MemberChange change, Member? member)
    {
        if (member is null)
            return server.AddMember(change.NodeId, change.Address ?? "", out _);
        if (change.Address is null || change.Address == member.Address)
            return ProposeResult.Accepted;

        // Another address suggests a mistyped id, which must not cut off the member that has this id.
        return member.Address == "" ? server.MoveMember(member.Id, change.Address, out _) : ProposeResult.InvalidChange;
    }

    private string ExplainInvalid(MemberChange change, Member? member) => (change.Kind, member) switch
    {
        (MemberChangeKind.Add, not null) => $"Node {member.Id} is already a member, with the address "
            + $"'{member.Address}'. If that address is wrong, call MoveMember, and then AddMember again.",
        (MemberChangeKind.Add, null) when server.Configuration.UsedIds.Contains(change.NodeId) =>
            $"Node {change.NodeId} has been removed, and an id is never used again. Add an empty node under a new id.",
        (MemberChangeKind.Add, null) => "A node's id must be 1 or more.",
        (_, null) => $"Node {change.NodeId} is not a member.",
        _ => $"Node {change.NodeId} is the last voter that has the data.",
    };

    private Verdict? Follow(MemberChange change)
    {
        bool isCommitted = change.IsCompleteIn(server.ConfigurationAt(server.Cursors.Committed));
        if (isCommitted && change.Kind != MemberChangeKind.Add)
            return Verdict.Succeeded;
        if (server.State.Leadership != change.BegunUnder)
            return Verdict.Deposed;
        if (server.State.Now >= change.Deadline)
            return Verdict.Unknown(ExplainDelay(change, change.BegunUnder!.Find(change.NodeId)));

        return isCommitted ? Confirm(change, change.BegunUnder!) : null;
    }

    private string ExplainDelay(MemberChange change, Peer? peer)
    {
        if (change.Kind != MemberChangeKind.Add || peer is null)
            return "The change has not ended within ten election timeouts. See the warnings, and repeat the call.";
        if (peer.RespondedWithin(server.State.Now, server.Options.ElectionTimeout))
            return $"Node {peer.Id} has not caught up yet. See the warnings, and repeat the call to wait longer.";

        string address = server.Configuration.Find(peer.Id)!.Address;
        return $"Node {peer.Id} does not answer{(address == "" ? "" : $" at '{address}'")}. Start it with empty "
            + "storage, or correct its address with MoveMember, and call AddMember again. RemoveMember gives it up.";
    }

    /// <summary>
    /// Waits for a fresh acknowledgement of all that is committed. The configuration alone proves nothing, because the
    /// voter may since have stopped, or lost its storage.
    /// </summary>
    private Verdict? Confirm(MemberChange change, Leadership leadership)
    {
        if (change.NodeId == server.NodeId)
            return Verdict.Succeeded;

        (long index, long round) = change.Confirmation ??= (server.Cursors.Committed, server.BeginRound());
        return leadership.Find(change.NodeId) switch
        {
            { IsWiped: true } => Wiped(change.NodeId),
            { } peer when peer.Match >= index && peer.MatchRound >= round => Verdict.Succeeded,
            _ => null,
        };
    }
}
