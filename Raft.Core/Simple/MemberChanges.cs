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
            if ((change.BegunUnder is null ? Begin(change) : Follow(change)) is { } outcome)
                outputs.Report(change.OnOutcome, outcome);
            else
                _changes.Add(change);
        }
    }

    private RequestOutcome? Begin(MemberChange change)
    {
        if (server.State.Leadership is not { } leadership)
            return RequestOutcome.NotLeader;

        ProposeResult result = change.Kind switch
        {
            MemberChangeKind.Remove when change.IsCompleteIn(server.Configuration) => ProposeResult.Accepted,
            MemberChangeKind.Remove => server.RemoveMember(change.NodeId, out _),
            MemberChangeKind.Move => server.MoveMember(change.NodeId, change.Address!, out _),
            _ => BeginAddition(change, leadership),
        };
        if (result == ProposeResult.InvalidChange)
            return RequestOutcome.Rejected;
        if (result != ProposeResult.Accepted)
            return server.State.Now < change.Deadline ? null : RequestOutcome.TryAgain;

        change.BegunUnder = leadership;
        return null;
    }

    private ProposeResult BeginAddition(MemberChange change, Leadership leadership)
    {
        if (server.Configuration.Find(change.NodeId) is not { } member)
            return server.AddMember(change.NodeId, change.Address ?? "", out _);
        if (leadership.Find(member.Id) is { IsWiped: true })
            return ProposeResult.InvalidChange;
        if (change.Address is null || change.Address == member.Address)
            return ProposeResult.Accepted;

        // Another address suggests a mistyped id, which must not cut off the member that has this id.
        return member.Address == "" ? server.MoveMember(member.Id, change.Address, out _) : ProposeResult.InvalidChange;
    }

    private RequestOutcome? Follow(MemberChange change)
    {
        bool isCommitted = change.IsCompleteIn(server.ConfigurationAt(server.Cursors.Committed));
        if (isCommitted && change.Kind != MemberChangeKind.Add)
            return RequestOutcome.Succeeded;
        if (server.State.Leadership != change.BegunUnder || server.State.Now >= change.Deadline)
            return RequestOutcome.Unknown;

        return isCommitted ? Confirm(change, change.BegunUnder!) : null;
    }

    /// <summary>
    /// Waits for a fresh acknowledgement of all that is committed. The configuration alone proves nothing, because the
    /// voter may since have stopped, or lost its storage.
    /// </summary>
    private RequestOutcome? Confirm(MemberChange change, Leadership leadership)
    {
        if (change.NodeId == server.NodeId)
            return RequestOutcome.Succeeded;

        (long index, long round) = change.Confirmation ??= (server.Cursors.Committed, server.BeginRound());
        return leadership.Find(change.NodeId) switch
        {
            { IsWiped: true } => RequestOutcome.Rejected,
            { } peer when peer.Match >= index && peer.MatchRound >= round => RequestOutcome.Succeeded,
            _ => null,
        };
    }
}
