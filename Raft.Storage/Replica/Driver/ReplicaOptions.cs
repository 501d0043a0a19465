using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Raft.Storage.LowLevel;

/// <summary>The settings of a <see cref="RaftReplica{TWaiter}"/> that are fixed for its life.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed record ReplicaOptions
{
    /// <summary>The format of the header that identifies a forwarded proposal in the log.</summary>
    public required ProposalHeader ProposalHeader { get; init; }

    /// <summary>
    /// Whether received payloads are copied into pooled blocks instead of new arrays. A program that keeps a payload
    /// beyond a callback must then retain it in its <see cref="PayloadBlock"/>, and release it later.
    /// </summary>
    internal bool PoolsPayloads { get; init; }

    /// <summary>Computes the digests of the state. If null, this member takes no part in the comparison.</summary>
    internal IDigestSource? DigestSource { get; init; }

    /// <summary>Enables <see cref="RaftReplica.Holds"/>, the way past an entry that cannot be applied.</summary>
    internal IHoldHost? HoldHost { get; init; }

    /// <summary>Adjusts the settings of the log when it is opened.</summary>
    internal Func<RaftLogOptions, RaftLogOptions>? ConfigureLog { get; init; }

    /// <summary>The clock and the timers. Default: the system's, which keeps counting during sleep.</summary>
    internal TimeProvider TimeProvider { get; init; } = Platform.Time;

    /// <summary>The wall clock, in Unix milliseconds. Default: that of <see cref="TimeProvider"/>.</summary>
    internal Func<long>? WallClock { get; init; }

    /// <summary>Draws election timeouts.</summary>
    internal Random Random { get; init; } = Platform.NewRandom();

    /// <summary>Receives the replica's log messages.</summary>
    internal ILogger Logger { get; init; } = NullLogger.Instance;

    /// <summary>Logs each Raft message and step. Default: off.</summary>
    internal RaftTracing Tracing { get; init; } = new(static () => RaftTrace.Off, NullLogger.Instance);

    /// <summary>
    /// Given the size of the latest snapshot, returns by how many bytes the log may grow before the next snapshot is
    /// due. If it is set, a due snapshot waits for this member's turn, unless the log has reached
    /// <see cref="ISnapshotFormat.MaxLogBytes"/>. Taking turns suits a state machine that cannot serve requests while
    /// it is being saved.
    /// </summary>
    internal Func<long, long>? SnapshotInterval { get; init; }

    /// <summary>
    /// Whether the replica survives any exception in an optional snapshot, which is one that the size of the log does
    /// not require. A program whose log stays small may never have implemented snapshots.
    /// </summary>
    internal bool SurvivesOptionalSnapshots { get; init; }

    /// <summary>For a simulator: gives each pooled payload its own block, so that a late use throws.</summary>
    internal bool IsolatesPayloads { get; init; }

    /// <summary>The pause between the snapshots of two members.</summary>
    internal TimeSpan SnapshotSpacing { get; init; }

    /// <summary>Whether the clock uses <see cref="SharedThreads"/>, and sleeps while the cluster is idle.</summary>
    internal bool SharesClock { get; init; }

    /// <summary>The least time between two rounds of <see cref="RaftReplica.Housekeeping"/>.</summary>
    internal TimeSpan HousekeepingInterval { get; init; }
}
