namespace Redis.Server.Replica;

/// <summary>
/// Keeps this node's record in <see cref="MemberLines"/> equal to its files. It first announces what it has read at
/// its start, because only that can be an edit, and then what CONFIG REWRITE writes. Apply thread only.
/// </summary>
internal sealed class LineAnnouncer(
    ServerOptions options, CommandContext context, UserDirectory users, Consensus consensus)
{
    // A follower that starts from a snapshot may get no entry for a long time, so the first comparison awaits none.
    private volatile bool _isDue = true;
    private bool _isProposing;

    // The inputs of the last comparison. Each change replaces the objects, so their references suffice.
    private (long Revision, object? Records, object? Members, object? Lines, bool MayChange, int Version) _compared;

    /// <summary>Whether a comparison is needed even if no entry is applied. Thread-safe.</summary>
    public bool IsDue => _isDue;

    private ReplicatedUsers Replicated => users.Replicated;

    private FileLines Files => users.Files;

    private int Self => consensus.Self.NodeId;

    /// <summary>A group without replicated users needs no records, because each node follows its own files.</summary>
    private bool IsNeeded => context.Version >= GroupVersion.EditedUsers && !users.UsesFile
        && Replicated.Announced.Members.Contains(Self) && (!Replicated.IsEmpty || Replicated.Lines.HasRecordOf(Self));

    public void ProposeIfDue()
    {
        Affinity.Require(ThreadRole.Apply);
        bool mayChange = context.State.SharedItemObserver?.AcceptsChanges != false;
        (long, object?, object?, object?, bool, int) inputs = (Replicated.Revision, Replicated.Lines.Generation,
            Replicated.Announced.Members, Files.Present, mayChange, context.Version);

        // A part of the log may lack the users and the records with which the files must be compared.
        bool isCurrent =
            consensus.ApplyLoop.LastApplied.Term == consensus.State.Term && !consensus.Group.IsReplayingLog;
        if (_isProposing || !isCurrent || (!_isDue && inputs == _compared))
            return;

        _compared = inputs;
        _isDue = false;
        if (IsNeeded)
            Compare();
        else
            Files.IsStartAnnounced = true;
    }

    /// <summary>Whether this node is alone, and has an edit that will take effect with its next entry.</summary>
    public bool AwaitsOwnEdit()
    {
        Affinity.Require(ThreadRole.Apply);
        return !Files.IsStartAnnounced && IsNeeded && Replicated.Announced.Members.Length == 1
            && Replicated.Lines.HasRecordOf(Self) && !Replicated.Lines.Includes(Build());
    }

    private void Compare()
    {
        Files.IsStartAnnounced = Files.IsStartAnnounced || Replicated.Lines.Includes(Build());
        LineAnnouncement announcement = Build();
        LineEdits edits = new(context, announcement);
        Files.AwaitedUsers = edits.AwaitedUsers;

        // The members also come to agree when one is removed. Only an announcement has the hashes to apply then.
        if (!Replicated.Lines.Includes(announcement) || edits.HasAgreedEdit)
            Propose(announcement);
    }

    private LineAnnouncement Build()
    {
        IReadOnlyDictionary<string, UserLine> lines = Files.IsStartAnnounced ? Files.Present : Files.AtStart;
        long readAt = Files.IsStartAnnounced ? LineAnnouncement.Rewritten : consensus.Group.LastIndexAtStartup;
        Dictionary<string, UserLine> listed =
            lines.ToDictionary(pair => pair.Key, pair => users.IsReplicated(pair.Key) ? pair.Value : UserLine.Unlisted);
        return new LineAnnouncement(Self, consensus.Self.ClusterId, readAt, listed)
        {
            HasAllChannels = users.NewUsersSeeAllChannels,
            LogsInWithRequirePass = users.PeerPasswordHash(options.Raft).Length > 0,
        };
    }

    private void Propose(LineAnnouncement announcement)
    {
        _isProposing = true;
        if (!consensus.ProposeViaLeader([EntryPayload.MemberLines, .. announcement.Encode()], _ => OnProposalEnded()))
            OnProposalEnded();
    }

    private void OnProposalEnded()
    {
        _isProposing = false;
        _isDue = true;
    }
}
