namespace Redis.Server.Engine;

/// <summary>Observes the users, function libraries and scripts that all shard groups share.</summary>
internal interface ISharedItemObserver
{
    /// <summary>A command has changed or deleted an item.</summary>
    void OnItemChanged(SharedItemKind kind, string name);

    /// <summary>SCRIPT FLUSH has removed all scripts, in this group only.</summary>
    void OnScriptsFlushed();

    /// <summary>A backup has replaced all items.</summary>
    void OnBackupRestored();

    /// <summary>
    /// Whether another shard group has already propagated a change of this item to this group. Cluster clients send the
    /// same FUNCTION command to every group, and the later copies must succeed instead of failing with "already exists"
    /// or "not found". Each result of true uses up one of the allowed repeats.
    /// </summary>
    bool TryConsumeExpectedRepeat(SharedItemKind kind, string name);
}
