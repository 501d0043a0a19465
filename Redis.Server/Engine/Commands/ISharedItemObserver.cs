namespace Redis.Server.Engine.Commands;

/// <summary>
/// Observes changes to shared items: the ACL users, function libraries and scripts that must be the same in all shard
/// groups.
/// </summary>
internal interface ISharedItemObserver
{
    bool HasOtherGroups { get; }

    /// <summary>Whether this group may change the items, instead of receiving them from the coordinator.</summary>
    bool AcceptsChanges { get; }

    void OnItemChanged(SharedItemKind kind, string name);

    /// <summary>
    /// A request has succeeded without changing an item: a deletion found no user, or a retried RAFT.ONCE request got
    /// its stored reply. The reply still tells the client that an earlier change is in effect, and that change may not
    /// have reached the other groups yet.
    /// </summary>
    void OnChangeRepeated();

    /// <summary>SCRIPT FLUSH has removed all scripts, in this group only.</summary>
    void OnScriptsFlushed();

    /// <summary>A backup has replaced all items.</summary>
    void OnBackupRestored();

    /// <summary>
    /// Whether the running command only repeats a change that another shard group has already propagated to this group.
    /// Cluster clients send the same FUNCTION command to every group, and such a repeat must succeed instead of failing
    /// with "already exists" or "not found". Each change allows a limited number of repeats. Every call that returns
    /// true uses up one of them.
    /// </summary>
    bool TryConsumeExpectedRepeat(SharedItemKind kind, string name);
}
