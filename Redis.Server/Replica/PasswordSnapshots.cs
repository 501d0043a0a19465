namespace Redis.Server.Replica;

/// <summary>
/// Takes a snapshot when the log has changed the stored passwords with which the nodes log in to each other. A node
/// that restarts applies no log until a leader reaches it. If its requirepass was edited, only the snapshot can tell it
/// that the leader's password is valid. Apply thread only.
/// </summary>
internal sealed class PasswordSnapshots
{
    private const long Never = -1;

    private readonly RaftSection _options;
    private readonly UserDirectory _users;
    private readonly Consensus _consensus;

    // The last entry before the latest change of passwords for which no snapshot has been requested.
    private long _changedAfter = Never;
    private bool _isTaking;

    // The default user as of its last change; null if the log had no passwords for it.
    private AclRights? _stored;

    public PasswordSnapshots(RaftSection options, UserDirectory users, Consensus consensus)
    {
        _options = options;
        _users = users;
        _consensus = consensus;
        users.Changed += (user, _) =>
        {
            if (user == users.Default)
                OnDefaultUserChanged(users.HasReplicatedPasswords(user.Name) ? user.Rights : null);
        };
    }

    public void TakeIfDue()
    {
        Affinity.Require(ThreadRole.Apply);
        if (_changedAfter == Never || _isTaking || _users.Replicated.Announced.Members.Length < 2)
            return;

        bool isOutdated = _consensus.Replica.Snapshots.Latest.Last.Index <= _changedAfter;
        _changedAfter = Never;
        if (isOutdated && _users.PeerPasswordHash(_options).Length > 0)
            _ = TakeAsync();
    }

    private void OnDefaultUserChanged(AclRights? stored)
    {
        if (stored is not null && _stored?.HasCredentialsOf(stored) != true)
            _changedAfter = _consensus.ApplyLoop.AppliedIndex;

        _stored = stored;
    }

    /// <summary>A snapshot that fails is not repeated, because the next ordinary one has the passwords too.</summary>
    private async Task TakeAsync()
    {
        _isTaking = true;
        await _consensus.Replica.Snapshots.TakeAsync(keepsTail: true, waits: true).ConfigureAwait(false);
        _consensus.ApplyLoop.Post(() =>
        {
            _isTaking = false;
            TakeIfDue();
        });
    }
}
