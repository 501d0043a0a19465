namespace Raft.Core.Simple;

internal sealed record MemberChange(int NodeId, bool IsRemoval, TimeSpan Deadline, Action<RequestOutcome> OnOutcome)
{
    public bool HasBegun { get; set; }

    public bool IsCompleteIn(ClusterConfiguration members) => IsRemoval
        ? members.Find(NodeId) is null && members.UsedIds.Contains(NodeId)
        : members.Find(NodeId) is { IsVoter: true };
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
            if ((change.HasBegun ? Follow(change) : Begin(change)) is { } outcome)
                outputs.Report(change.OnOutcome, outcome);
            else
                _changes.Add(change);
        }
    }

    private RequestOutcome? Begin(MemberChange change)
    {
        if (server.State.Leadership is not { } leadership)
            return RequestOutcome.NotLeader;

        int id = change.NodeId;
        ProposeResult result = change.IsRemoval switch
        {
            true when change.IsCompleteIn(server.Configuration) => ProposeResult.Accepted,
            true => server.RemoveMember(id, out _),
            false when leadership.Find(id) is { IsWiped: true } => ProposeResult.InvalidChange,
            false when server.Configuration.Find(id) is not null => ProposeResult.Accepted,
            false => server.AddMember(id, address: "", out _),
        };
        if (result == ProposeResult.InvalidChange)
            return RequestOutcome.Rejected;

        change.HasBegun = result == ProposeResult.Accepted;
        return change.HasBegun || server.State.Now < change.Deadline ? null : RequestOutcome.TryAgain;
    }

    private RequestOutcome? Follow(MemberChange change)
    {
        if (change.IsCompleteIn(server.ConfigurationAt(server.Cursors.Committed)))
            return RequestOutcome.Succeeded;

        return server.Role == RaftRole.Leader && server.State.Now < change.Deadline ? null : RequestOutcome.Unknown;
    }
}
