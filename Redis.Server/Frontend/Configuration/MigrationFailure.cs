namespace Redis.Server.Frontend;

/// <summary>raft.migration-debug: where MIGRATE is made to fail.</summary>
internal enum MigrationFailure
{
    None,

    /// <summary>Before it has a connection to the other group.</summary>
    Connect,

    /// <summary>Before it sends the keys.</summary>
    Import,

    /// <summary>Once they have arrived, before they are removed here.</summary>
    Unlock,
}
