using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>The state at one entry, ready to be written as a snapshot.</summary>
/// <param name="Write">Writes the whole file, and returns its checksum (<see cref="SnapshotId.Checksum"/>).</param>
/// <param name="IsConcurrent">
/// True if <paramref name="Write"/> runs on a background thread while entries are applied, and does not see their
/// changes. False if it runs on the apply loop, which does nothing else meanwhile.
/// </param>
/// <param name="Release">Runs on the apply loop after the attempt, also if it failed.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed record SnapshotCapture(Func<Stream, ulong> Write, bool IsConcurrent = false, Action? Release = null);

/// <summary>
/// Writes and reads the snapshot file of a state machine. <see cref="SnapshotManager"/> decides when to do so. The file
/// must hold the last entry, its time, the members and the <see cref="Proposals"/> together with the state, so that no
/// crash can separate them.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public interface ISnapshotFormat
{
    /// <summary>A snapshot is due when the log reaches this size in bytes. Read by any thread.</summary>
    long MaxLogBytes { get; }

    /// <summary>An upper bound for the size of the next snapshot, if one is known. Read by any thread.</summary>
    long MaxSnapshotBytes => long.MaxValue;

    /// <summary>
    /// The ids of the proposals that have been applied to the state. A node that installs the leader's snapshot never
    /// sees the entries in it. It uses these ids to tell which of its pending proposals took effect, and resends the
    /// rest.
    /// </summary>
    AppliedProposals Proposals { get; }

    /// <summary>Why no snapshot may be taken now, or null. Read by any thread.</summary>
    string? BlockedReason => null;

    /// <summary>
    /// Whether a snapshot from the leader is verified and loaded on a background thread. The apply loop then keeps
    /// running, and has to check <see cref="ApplyLoop.IsInstallingSnapshot"/> before a read.
    /// </summary>
    bool LoadsInBackground => false;

    /// <summary>Captures the current state. Called on the apply loop.</summary>
    /// <param name="last">The last entry in the state.</param>
    /// <param name="time">The time of that entry.</param>
    /// <param name="members">The members as of that entry.</param>
    SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members);

    /// <summary>Checks a file that the leader has sent, before it replaces this node's own.</summary>
    /// <returns>Null if it is intact; otherwise what is wrong. The leader then sends it again.</returns>
    string? Verify(Stream file, SnapshotId id);

    /// <summary>
    /// Loads the store's snapshot file, replacing the state. Called at startup or after <see cref="Verify"/>.
    /// </summary>
    /// <returns>The metadata in the file.</returns>
    /// <exception cref="StorageException">The file is damaged, or belongs to another cluster.</exception>
    RaftSnapshot Load(SnapshotStore store);

    /// <summary>Called on the apply loop after a snapshot was loaded, before any later entry.</summary>
    void OnLoaded(RaftSnapshot snapshot)
    {
    }

    /// <summary>
    /// Called under the consensus lock when a snapshot from the leader has been received in full. Work already queued
    /// on the apply loop runs before the installation begins.
    /// </summary>
    void OnReceived()
    {
    }

    /// <summary>Called on the apply loop before a snapshot from the leader is verified and loaded.</summary>
    void OnInstallStarted()
    {
    }

    /// <summary>Called on the apply loop if <see cref="Verify"/> has failed, before any later entry.</summary>
    void OnRejected()
    {
    }

    /// <summary>Called on the apply loop when the installation has ended.</summary>
    /// <param name="isInstalled">False if the snapshot was rejected, and the state is unchanged.</param>
    void OnInstallEnded(bool isInstalled)
    {
    }
}
