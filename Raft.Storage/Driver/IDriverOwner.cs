using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>What a <see cref="RaftDriver{TWaiter}"/> needs from the replica that it is a part of.</summary>
internal interface IDriverOwner
{
    /// <summary>The last entry that the state machine has applied.</summary>
    long AppliedIndex { get; }

    /// <summary>
    /// Called within a step when a snapshot from the leader is complete, and has to become the state.
    /// </summary>
    void OnSnapshotReceived(RaftSnapshot snapshot);

    /// <summary>Called within a step when the role, the term or the leader has changed.</summary>
    void OnStateChanged(in RaftChange change)
    {
    }

    /// <summary>Called after a step, outside the lock, when its messages have been sent.</summary>
    void OnFlushed();
}

/// <summary>Implemented by a host whose members exchange frames of their own.</summary>
internal interface IFrameHandler
{
    /// <summary>Handles a frame within a step. False if the frame is not one of the host's.</summary>
    /// <exception cref="FormatException">It is damaged.</exception>
    bool TryHandle(RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameContext scratch);
}
