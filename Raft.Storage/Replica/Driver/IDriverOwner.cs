using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>The callbacks from a <see cref="RaftDriver{TWaiter}"/> to the replica that owns the driver.</summary>
internal interface IDriverOwner
{
    /// <summary>The last entry that the state machine has applied.</summary>
    long AppliedIndex { get; }

    /// <summary>
    /// Called under the consensus lock when a snapshot from the leader has been received in full and must be installed.
    /// </summary>
    void OnSnapshotReceived(RaftSnapshot snapshot);

    /// <summary>Called under the consensus lock when the role, the term or the leader has changed.</summary>
    void OnStateChanged(in RaftChange change)
    {
    }

    /// <summary>Called outside the lock, after the Raft server's outgoing messages have been sent.</summary>
    void OnFlushed();
}

/// <summary>
/// Implemented by a host application that sends its own kinds of messages (frames) over Raft's peer connections.
/// </summary>
internal interface IFrameHandler
{
    /// <summary>Handles a frame under the consensus lock. False if the frame is not one of the host's.</summary>
    /// <exception cref="FormatException">The frame is malformed.</exception>
    bool TryHandle(RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameContext scratch);
}
