using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// A state machine that has its own methods for proposing and reading. It therefore needs a reference to the node that
/// runs it.
/// </summary>
internal interface INodeBound<TResult> : IVersionedEntries
{
    /// <summary>
    /// What a snapshot would fail to restore, according to the latest check; null if nothing. Read by any thread.
    /// </summary>
    string? SnapshotLoss => null;

    /// <summary>The type that decides the form of a digest.</summary>
    Type StateType => GetType();

    /// <summary>The timer that the latest entry has fired; null if it fired none. Read on the apply loop.</summary>
    FiredTimer? Fired => null;

    /// <summary>Returns to the initial state if an earlier node has used the instance. Called before Bind.</summary>
    /// <exception cref="InvalidOperationException">That node still runs, or the state cannot be reset.</exception>
    void Reset();

    /// <summary>Called before a node with an empty directory starts. Throws if the state cannot be stored.</summary>
    void CheckInitialState()
    {
    }

    /// <summary>
    /// Checks bytes that are proposed directly to the node. Throws if applying them would stop the node.
    /// </summary>
    void CheckPayload(ReadOnlyMemory<byte> payload);

    /// <summary>
    /// Returns a function that writes a backup, if that differs from a snapshot. It may run on another thread if the
    /// state machine has <see cref="IStateMachine{TResult}.Capture"/>.
    /// </summary>
    Action<Stream>? CaptureBackup() => null;

    /// <summary>Called in place of Apply for one of the <see cref="RaftNodeOptions.SkippedEntries"/>.</summary>
    void OnSkipped(in LogEntry entry)
    {
    }

    /// <summary>
    /// Returns the result in a form that shares nothing mutable with the state, for use outside the apply loop.
    /// </summary>
    TResult Detach(TResult result) => result;

    /// <summary>Tries out a snapshot, and describes what it would lose; null if nothing.</summary>
    string? FindSnapshotLoss() => null;

    /// <summary>Called when the node is created, before any entry is applied.</summary>
    void Bind(RaftNode<TResult> node);

    /// <summary>
    /// Captures a digest (a hash of the state) with which the test cluster compares its nodes, if the state machine
    /// provides no regular digest. It need only be comparable within one process. Null if there is none.
    /// </summary>
    Action<Stream>? CaptureTestDigest() => null;

    /// <summary>
    /// Captures a digest for the test cluster that does not depend on the build from whose snapshot the state was
    /// restored. Null if the state machine's other digests already have that property, or if there is none.
    /// </summary>
    /// <param name="coversAllFields">Whether to digest all stored fields, which may include unmarked caches.</param>
    Action<Stream>? CaptureDeployDigest(bool coversAllFields) => null;
}
