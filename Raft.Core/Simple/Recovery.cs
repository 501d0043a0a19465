using Raft.Core.Codec;

namespace Raft.Core.Simple;

/// <summary>
/// Makes this node the only member of a new cluster, unless its old cluster still lives. To find that out, the node
/// first listens, and neither votes nor campaigns meanwhile.
/// </summary>
/// <remarks>
/// Listening for a leader is not enough: the others may need this node's vote to elect one, or may all be listening
/// too. So the node also sends probes, and refuses if a majority answers. A probe is a pre-vote for term 0, which every
/// release answers and none grants.
/// </remarks>
internal sealed class Recovery(RaftServer server, StoredState stored, HeldOutputs outputs, Random random)
{
    private const int ListeningTimeouts = 3;
    private const long ProbeTerm = 0;

    // Terms are fencing tokens, so the new cluster skips more of them than the lost members can have used. As
    // microseconds, they pass while the node listens, so terms never get ahead of a clock that is passed as minTerm.
    private const long SkippedTerms = 1 << 20;

    private readonly List<Action<RequestOutcome>> _requests = [];
    private readonly VoteTally _answers = new();
    private TimeSpan _listened;
    private TimeSpan _nextProbe;
    private long _minTerm;
    private string? _signOfLife;

    public bool IsListening => _requests.Count > 0;

    // The first messages prove nothing, because a lost member may have sent them before it failed.
    private bool AreMessagesFresh => IsListening && _listened >= server.Options.ElectionTimeout / 2;

    public void Add(Action<RequestOutcome> onOutcome, long minTerm)
    {
        if (server.Configuration.UsedIds.Count == 0)
        {
            outputs.Report(onOutcome, Verdict.Rejected("This node has no data. Start it from the stored bytes."));
            return;
        }

        if (!IsListening)
        {
            _listened = TimeSpan.Zero;
            _answers.Restart(server.NodeId);
            _signOfLife = null;
        }

        _minTerm = Math.Max(_minTerm, minTerm);
        _requests.Add(onOutcome);
    }

    public void BeforeTick(TimeSpan elapsed)
    {
        // This keeps the node from campaigning. Each sync undoes it.
        server.State.StalledUntil = IsListening ? TimeSpan.MaxValue : TimeSpan.Zero;

        // The node hears nothing during a pause, as while the host loads a large state.
        _listened += elapsed < server.Options.HeartbeatInterval ? elapsed : server.Options.HeartbeatInterval;
    }

    /// <summary>Examines a frame while listening. Returns whether Raft may have it.</summary>
    public bool Admits(int from, ReadOnlySpan<byte> frame)
    {
        ByteReader fields = new(frame, MessageCodec.HeaderSize);
        switch (MessageCodec.Kind(frame))
        {
            case MessageKind.AppendRequest or MessageKind.SnapshotRequest:
                OnSignOfLife($"Node {from} leads this cluster, so it needs no recovery.");
                return true;
            case MessageKind.VoteRequest:
                // An unknown candidate has joined since this node's last entry, so the two may well be a majority.
                if (!server.Configuration.UsedIds.Contains(from))
                    OnSignOfLife($"Node {from} has joined this cluster and campaigns, so a majority may still run.");

                OnAnswer(from);
                return false;
            case MessageKind.VoteReply:
                long storeId = MessageCodec.ReadVoteReply(ref fields).StoreId;
                bool isWiped = server.Configuration.Find(from) is { IsVoter: true } voter && voter.StoreId != storeId;
                if (!isWiped)
                    OnAnswer(from);

                return false;
            case MessageKind.TimeoutNow:
                return false;
            default:
                return true;
        }
    }

    /// <summary>
    /// A recovered cluster answers the probes of its former members, and nothing else of theirs. Such a member thus
    /// learns that it has been replaced, and does not found yet another cluster.
    /// </summary>
    public void OnFrameOfOtherCluster(int from, ReadOnlySpan<byte> frame)
    {
        ClusterConfiguration members = server.Configuration;
        ByteReader fields = new(frame, MessageCodec.HeaderSize);
        MessageKind kind = MessageCodec.Kind(frame);
        bool isProbe = kind == MessageKind.VoteRequest && MessageCodec.ReadVoteRequest(ref fields).Term == ProbeTerm;
        if (isProbe && members.Find(from) is null && members.UsedIds.Contains(from))
            outputs.Send(from, new VoteReply(server.Term, IsPreVote: true, Granted: false, server.State.StoreId));

        if (kind == MessageKind.VoteReply)
            OnSignOfLife($"Node {from} has been recovered already. Add an empty node there, under a new id.");
    }

    public void Advance()
    {
        if (!IsListening)
            return;

        bool hasListened = _listened >= ListeningTimeouts * server.Options.ElectionTimeout;
        if (_signOfLife is not null)
            End(Verdict.Rejected(_signOfLife), server.State.Delivered);
        else if (hasListened && server.State.Installing is null)
            Recover();
        else
            ProbeIfDue();
    }

    private void OnAnswer(int from)
    {
        if (!AreMessagesFresh || server.Configuration.Find(from) is null)
            return;

        _answers.Record(from, isGranted: true);
        if (_answers.OutcomeIn(server.Configuration) == VoteOutcome.Won)
            OnSignOfLife("A majority of the voters answers, so this cluster needs no recovery.");
    }

    private void OnSignOfLife(string reason)
    {
        if (AreMessagesFresh)
            _signOfLife ??= reason;
    }

    private void ProbeIfDue()
    {
        if (server.State.Now < _nextProbe)
            return;

        _nextProbe = server.State.Now + server.Options.HeartbeatInterval;
        VoteRequest probe = new(ProbeTerm, server.NodeId, stored.Log.Last, IsPreVote: true, IsTransfer: false);
        foreach (Member member in server.Configuration.Members.Where(member => member.Id != server.NodeId))
            outputs.Send(member.Id, probe);
    }

    /// <summary>The new id, term and members share a record, so a crash leaves the old cluster or the new.</summary>
    private void Recover()
    {
        stored.ClusterId = random.NextInt64(1, long.MaxValue);
        server.RecoverAlone(Math.Max(_minTerm, server.Term + SkippedTerms));
        End(Verdict.Succeeded, stored.Log.Last.Index); // a sole voter commits its whole log in this batch
    }

    private void End(Verdict verdict, long afterIndex)
    {
        foreach (Action<RequestOutcome> onOutcome in _requests)
            outputs.Reports.Add((afterIndex, onOutcome, verdict));

        _requests.Clear();
    }
}
