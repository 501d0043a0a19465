namespace Redis.Server.Frontend;

/// <summary>raft.migration-debug: the step at which MIGRATE fails, for tests.</summary>
internal enum MigrationFailure
{
    None,

    /// <summary>Fail before connecting to the target group.</summary>
    Connect,

    /// <summary>Fail before sending the keys.</summary>
    Import,

    /// <summary>Fail after the target has imported the keys, before they are deleted from the source.</summary>
    Unlock,
}
