namespace Redis.Server.Engine;

/// <summary>Observes the users, function libraries and scripts that all shard groups share.</summary>
internal interface ICommonItems
{
    /// <summary>A command has changed or deleted an item.</summary>
    void Changed(CommonKind kind, string name);

    /// <summary>SCRIPT FLUSH has removed all scripts, in this group only.</summary>
    void OnScriptsFlushed();

    /// <summary>A backup has replaced all items.</summary>
    void OnBackupRestored();

    /// <summary>Whether a command that finds its work done repeats one that was sent to another group.</summary>
    bool IsDoneAlready(CommonKind kind, string name);
}
