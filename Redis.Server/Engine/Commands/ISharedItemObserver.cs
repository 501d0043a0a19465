namespace Redis.Server.Engine;

/// <summary>
/// Observes changes to shared items: the ACL users, function libraries and scripts that must be the same in all shard
/// groups. The sharding module uses it to propagate each change to the other groups.
/// </summary>
internal interface ISharedItemObserver
{
    /// <summary>A command has changed or deleted an item.</summary>
    void OnItemChanged(SharedItemKind kind, string name);

    /// <summary>SCRIPT FLUSH has removed all scripts, in this group only.</summary>
    void OnScriptsFlushed();

    /// <summary>A backup has replaced all items.</summary>
    void OnBackupRestored();

    /// <summary>
    /// Whether the running command only repeats a change that another shard group has already propagated to this group.
    /// Cluster clients send the same FUNCTION command to every group, and such a repeat must succeed instead of failing
    /// with "already exists" or "not found". A change allows a limited number of repeats, and a result of true uses one
    /// up.
    /// </summary>
    bool TryConsumeExpectedRepeat(SharedItemKind kind, string name);
}
