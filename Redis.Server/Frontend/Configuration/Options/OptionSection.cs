namespace Redis.Server.Frontend.Configuration;

/// <summary>The sections of "--help all" and of the configuration reference, in display order.</summary>
internal enum OptionSection
{
    Raft,
    Network,
    General,
    Clients,
    Data,
    Security,
    Tls,
    Replication,
    Backups,
    Diagnostics,

    /// <summary>Hidden fault-injection options for tests.</summary>
    Failures,

    /// <summary>Redis options that are accepted but have no effect.</summary>
    Accepted,
}
