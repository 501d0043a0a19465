namespace Redis.Server.Replica;

/// <summary>
/// Keeps the group's record of this node's files up to date. It first announces what it has read at its start, because
/// only that can be an edit, and then what CONFIG SET and CONFIG REWRITE do. It does not wait for a tick, because the
/// next restart or backup may follow at once. Apply thread only.
/// </summary>
internal sealed class UserAnnouncer(
    ServerOptions options, CommandContext context, UserDirectory users, Consensus consensus, Func<bool> hasJoined)
    : IMemberFiles
{
    // A follower that starts from a snapshot may get no entry for a long time, so the first comparison awaits none.
    private volatile bool _isDue = true;
    private bool _isProposing;

    // The inputs of the last comparison. Each change replaces the objects, so their references suffice.
    private (long Revision, object? Lines, object? Passwords, object? Members, (bool, bool, int) Group) _compared;

    /// <summary>Whether a comparison is needed even if no entry is applied. Thread-safe.</summary>
    public bool IsDue => _isDue;

    public ISharedItemObserver? Shards => context.State.SharedItemObserver;

    private ReplicatedUsers Replicated => users.Replicated;

    private FileProposals Proposals => Replicated.Proposals;

    private FileLines Files => users.Files;

    private int Self => consensus.Self.NodeId;

    private bool StoresFiles => context.Version >= GroupVersion.StoredUsers;

    private bool IsRestoring => DataReplacement.Of(context).Copy is not null && !context.State.IsReplica;

    private bool MayAnnounce =>
        context.Version >= GroupVersion.OldestPeer && !users.UsesFile && Replicated.Announced.Members.Contains(Self);

    /// <summary>Whether a command has changed a user, so that a later edit of the files must be recognized.</summary>
    private bool HasUsers => !Replicated.IsEmpty || Replicated.Lines.HasRecordOf(Self);

    public void OnOptionsChanged() => _isDue = true;

    public void ProposeIfDue() => TryPropose(static () => { });

    /// <summary>Returns false, without calling back, if nothing is proposed.</summary>
    public bool TryPropose(Action done)
    {
        Affinity.Require(ThreadRole.Apply);
        (long, object?, object?, object?, (bool, bool, int)) inputs = (Replicated.Revision, Replicated.Lines.Generation,
            Replicated.Announced.ByNode, Replicated.Announced.Members,
            (IsRestoring, Shards?.AcceptsChanges != false, context.Version));

        // A part of the log may lack the users and the records with which the files must be compared.
        bool isCurrent =
            consensus.ApplyLoop.LastApplied.Term == consensus.State.Term && !consensus.Group.IsReplayingLog;
        if (_isProposing || !isCurrent || (!_isDue && inputs == _compared))
            return false;

        _compared = inputs;
        _isDue = false;
        if (!MayAnnounce || (PasswordsIfDue() ?? (StoresFiles ? FilesIfDue() : HeldLinesIfDue())) is not { } entry)
            return false;

        // Compare again afterwards, whatever the outcome.
        _isDue = true;
        _isProposing = true;
        bool isProposed = consensus.ProposeViaLeader(entry, _ =>
        {
            _isProposing = false;
            done();
        });
        _isProposing &= isProposed;
        return isProposed;
    }

    /// <summary>Whether this node is alone, and has an edit that will take effect with its next entry.</summary>
    public bool AwaitsOwnEdit()
    {
        Affinity.Require(ThreadRole.Apply);
        if (Files.IsStartAnnounced || !MayAnnounce || Replicated.Announced.Members.Length > 1)
            return false;

        return Proposals.Govern(Self, consensus.Self.ClusterId)
            ? Proposals.WouldChangeUser(Describe(), Shards)
            : Replicated.Lines.HasRecordOf(Self) && !Replicated.Lines.Includes(DescribeHeld());
    }

    public LineAnnouncement Describe()
    {
        long readAt =
            Files.IsStartAnnounced ? LineAnnouncement.Rewritten
            : consensus.Group.IsStarted ? consensus.Group.LastIndexAtStartup
            : long.MaxValue; // the end of the log is not known yet, but it follows every change that the node knows
        IReadOnlyDictionary<string, UserLine> lines = Files.IsStartAnnounced ? Files.Present : Files.AtStart;
        return new LineAnnouncement(Self, consensus.Self.ClusterId, readAt, lines)
        {
            HasAllChannels = Files.HasAllChannels,
            LogsInWithRequirePass = users.PeerPasswordHash(options.Raft).Length > 0,
            HasJoined = hasJoined() && !Files.IsStartAnnounced,
            SetPassword = Files.SetPassword.Hash,
            SetAt = Files.SetPassword.At,
        };
    }

    private byte[]? FilesIfDue()
    {
        bool isDue;
        if (Proposals.Govern(Self, consensus.Self.ClusterId))
        {
            Files.IsStartAnnounced |= Proposals.Include(Describe());
            LineAnnouncement file = Describe();
            Files.AwaitedUsers = Array.FindAll(
                Proposals.NamesFor(file), name => Proposals.RulesFor(file, name, Shards).IsAwaited);

            // A majority also arises when a member is removed. Only an announcement has the hashes to store then.
            isDue = !Proposals.Include(file) || Proposals.WouldChangeUser(file, Shards);
        }
        else
        {
            isDue = Proposals.HasRecords || HasUsers || !FileLines.IsEmpty(users.Rules, Describe());
            Files.IsStartAnnounced |= !isDue;
        }

        return isDue ? [EntryPayload.MemberFiles, .. Describe().Encode(context.Version)] : null;
    }

    /// <summary>At version 14, the group records only the lines of users that commands have changed.</summary>
    private byte[]? HeldLinesIfDue()
    {
        Files.IsStartAnnounced |= !HasUsers || Replicated.Lines.Includes(DescribeHeld());
        if (!HasUsers)
            return null;

        LineAnnouncement file = DescribeHeld();
        LineEdits edits = new(context, file);
        Files.AwaitedUsers = edits.AwaitedUsers;
        return !Replicated.Lines.Includes(file) || edits.HasAgreedEdit
            ? [EntryPayload.MemberLines, .. file.Encode(context.Version)] : null;
    }

    private LineAnnouncement DescribeHeld()
    {
        LineAnnouncement file = Describe();
        return file with
        {
            Lines = file.Lines.ToDictionary(
                pair => pair.Key, pair => users.IsReplicated(pair.Key) ? pair.Value : UserLine.Unlisted),
        };
    }

    /// <summary>Only a restore needs the hash of the nodes' login, and only a held group needs the others.</summary>
    private byte[]? PasswordsIfDue()
    {
        bool hasPeers = Replicated.Announced.Members.Length > 1 || context.State.Slots is not null;
        string peerPassword = IsRestoring && hasPeers ? users.PeerPasswordHash(options.Raft) : "";
        string announcement = MemberPasswords.Format(peerPassword, StoresFiles ? [] : users.Announcement());
        return announcement == Replicated.Announced.ByNode.GetValueOrDefault(Self, "")
            ? null : [EntryPayload.MemberPasswords, .. MemberPasswords.Encode(Self, announcement)];
    }
}
