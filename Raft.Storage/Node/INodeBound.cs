using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// The additional calls that a node makes to the library's typed state machines, such as RaftStore.
/// These have their own methods for proposing and reading, and so are bound to the node that runs them. They also
/// serialize the program's objects, and so can tell whether a command or a state can be stored.
/// </summary>
internal interface INodeBound<TResult>
{
    /// <summary>
    /// Describes the part of the state that a snapshot would fail to restore, according to the latest check; null if
    /// there is none. Unlike FindSnapshotLoss, it runs no check. Read by any thread.
    /// </summary>
    string? SnapshotLoss => null;

    /// <summary>What else makes the node's health check degraded; null if nothing does. Read by any thread.</summary>
    string? Warning => null;

    /// <summary>Whether the state is immutable, so that a refused command can be undone. Read once.</summary>
    bool CanUndoCommands => false;

    /// <summary>Whether the latest command has set or cancelled a timer, and that was not undone.</summary>
    bool HasChangedTimers => false;

    /// <summary>The type of the state. Nodes of a test cluster compare their digests only if it is the same.</summary>
    Type StateType => GetType();

    /// <summary>
    /// The timer that the latest entry has fired; null if it fired none. Read on the apply loop, so that watchers get
    /// that command.
    /// </summary>
    FiredTimer? Fired => null;

    /// <summary>Null if no build of the program can change the state machine's rules.</summary>
    IReplayJudge? ReplayJudge => null;

    /// <summary>Whether the instance has neither had a node nor applied an entry. Read by the test cluster.</summary>
    bool IsUnused => false;

    /// <summary>For the test cluster; null unless the program's own code applies the commands.</summary>
    IStateProbe<TResult>? CreateProbe() => null;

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

    /// <summary>Identifies the command of an entry with a token. Called on the apply loop.</summary>
    Fingerprint FingerprintOf(ReadOnlyMemory<byte> payload) => Fingerprint.Of(payload.Span);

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
    /// Captures the digest by which nodes are compared if the state machine provides none; null if there is none. It
    /// may cover caches and local times, so a difference is only reported.
    /// </summary>
    Action<Stream>? CaptureAdvisoryDigest() => null;

    /// <summary>
    /// Captures a digest with which the test cluster compares its nodes, if the state machine provides no regular
    /// digest. It need only be comparable within one process. Null if there is none.
    /// </summary>
    Action<Stream>? CaptureTestDigest() => null;

    /// <summary>Captures a digest with which the test cluster compares the state before and after a refusal.</summary>
    Action<Stream>? CaptureDigestWithoutTimers() => null;

    /// <summary>
    /// Captures a digest with which the test cluster checks a deploy: a state restored from the old build's snapshot
    /// must match a replay of the log by the new build. The digest therefore must not depend on which build wrote the
    /// snapshot. Null makes the test cluster use the other digests.
    /// </summary>
    /// <param name="coversAllFields">Whether to include private fields, which may be mere caches.</param>
    Action<Stream>? CaptureDeployDigest(bool coversAllFields) => null;
}
