namespace Redis.Server.Engine;

/// <summary>Users, libraries and scripts that all groups have: each tells the others what it changes.</summary>
internal interface ICommonItems
{
    /// <summary>An item was changed or removed here.</summary>
    void Changed(CommonKind kind, string name);

    /// <summary>SCRIPT FLUSH has removed all scripts, in this group only.</summary>
    void OnScriptsFlushed();

    /// <summary>Whether what the entry is about has come from another group before.</summary>
    bool IsDoneAlready(CommonKind kind, string name);

    /// <summary>The cluster's items are others from here on.</summary>
    void Begin(bool isFirst);
}
