namespace Redis.Server.Replica;

/// <summary>
/// Keeps this node's record in <see cref="MemberPasswords"/> equal to its configuration. It does not wait for a tick,
/// because the next restart or backup may follow at once. Apply thread only.
/// </summary>
internal sealed class PasswordAnnouncer(
    ServerOptions options, CommandContext context, UserDirectory users, Consensus consensus)
{
    private volatile bool _isDue;
    private bool _isProposing;

    // The replicated inputs of the last comparison. Each change replaces the objects, so their references suffice.
    private (long Revision, object? Records, object? Members, bool IsRestoring, int Version) _compared;

    /// <summary>Whether a proposal has failed, or the configuration has changed. Thread-safe.</summary>
    public bool IsDue => _isDue;

    private MemberPasswords Announced => users.Replicated.Announced;

    private bool IsRestoring => DataReplacement.Of(context).Copy is not null && !context.State.IsReplica;

    /// <summary>Only a restore needs this hash, so no other log contains it.</summary>
    private string PeerPassword
    {
        get
        {
            bool hasPeers = Announced.Members.Length > 1 || context.State.Slots is not null;
            return IsRestoring && hasPeers ? users.PeerPasswordHash(options.Raft) : "";
        }
    }

    public void OnOptionsChanged() => _isDue = true;

    public void ProposeIfDue() => TryPropose(static () => { });

    /// <summary>Returns false, without calling back, if nothing is proposed.</summary>
    public bool TryPropose(Action done)
    {
        Affinity.Require(ThreadRole.Apply);
        (long, object?, object?, bool, int) inputs =
            (users.Replicated.Revision, Announced.ByNode, Announced.Members, IsRestoring, context.Version);
        bool isCurrent = consensus.ApplyLoop.LastApplied.Term == consensus.State.Term;
        if (_isProposing || !isCurrent || (!_isDue && inputs == _compared))
            return false;

        _compared = inputs;
        _isDue = false;
        int self = consensus.Self.NodeId;
        if (context.Version < GroupVersion.RetiredPasswords || users.UsesFile || !Announced.Members.Contains(self))
            return false;

        string announcement = MemberPasswords.Format(PeerPassword, users.Announcement());
        if (announcement == Announced.ByNode.GetValueOrDefault(self, ""))
            return false;

        users.NoteRemovedLines(Announced.UsersOf(self).Keys);

        // Compare again afterwards, whatever the outcome.
        _isDue = true;
        _isProposing = true;
        byte[] entry = [EntryPayload.MemberPasswords, .. MemberPasswords.Encode(self, announcement)];
        bool isProposed = consensus.ProposeViaLeader(entry, _ =>
        {
            _isProposing = false;
            done();
        });
        _isProposing &= isProposed;
        return isProposed;
    }
}
