namespace Raft.Core.Tests.Harness;

/// <summary>What a power cut leaves of the writes and directory changes that were not synced.</summary>
internal enum CrashKind
{
    /// <summary>None of them survive.</summary>
    Lost,

    /// <summary>All of them survive, as if only the process had died.</summary>
    Kept,

    /// <summary>Arbitrary sectors survive, and a prefix of the directory changes.</summary>
    Torn,

    /// <summary>All directory changes survive but no data, as after a journal replay.</summary>
    NamesOnly,

    /// <summary>Only the process is killed. Its writes are visible but still not durable.</summary>
    Killed,

    /// <summary>All data of files that keep their name, no directory change.</summary>
    DataOnly,
}
