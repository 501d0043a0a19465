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

    // The last entry before the latest change of the default user for which no snapshot has been requested.
    private long _changedAfter = Never;
    private bool _isTaking;

    public PasswordSnapshots(RaftSection options, UserDirectory users, Consensus consensus)
    {
        _options = options;
        _users = users;
        _consensus = consensus;
        users.Changed += (user, _) =>
        {
            if (user == users.Default && users.HasReplicatedPasswords(user.Name))
                _changedAfter = consensus.ApplyLoop.AppliedIndex;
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
