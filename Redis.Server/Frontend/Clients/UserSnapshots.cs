using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Knows whether this node's snapshot lacks a change of users. A node that starts without a leader applies no log, so
/// the snapshot's users decide its logins. Apply thread only.
/// </summary>
internal sealed class UserSnapshots
{
    private readonly UserDirectory _users;
    private readonly INodeControl _control;

    // The last entry before the latest change; -1 if there was none.
    private long _changedAfter = -1;

    public UserSnapshots(UserDirectory users, ServerApplyLoop applyLoop, INodeControl control)
    {
        _users = users;
        _control = control;
        users.Changed += (_, _) => _changedAfter = applyLoop.AppliedIndex;
        users.Deleted += _ => _changedAfter = applyLoop.AppliedIndex;
    }

    public bool IsOutdated =>
        !_users.UsesFile && _users.Replicated.Revision > 0 && _control.Snapshots.Latest.Last.Index <= _changedAfter;

    /// <summary>Returns null once a new snapshot is on disk, and otherwise the text of an error.</summary>
    public async Task<string?> TakeAsync() =>
        await _control.Snapshots.TakeAsync(keepsTail: true, waits: true).ConfigureAwait(false) is { } failure
            ? $"the file is rewritten, but the snapshot still has earlier users: {failure}" : null;
}
