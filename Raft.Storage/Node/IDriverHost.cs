using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// The program around a <see cref="RaftDriver{TWaiter}"/>: does something with what Raft decides. Under the lock of
/// consensus, where nothing else is said.
/// </summary>
/// <typeparam name="TWaiter">Who waits for an entry or a read. Its default is nobody.</typeparam>
internal interface IDriverHost<TWaiter> : IReplicaHost
{
    /// <summary>What entries are stamped with: milliseconds since the Unix epoch. Any thread.</summary>
    long Time { get; }

    /// <summary>How long a proposal or a read waits without progress, or for the next leader.</summary>
    TimeSpan Patience { get; }

    /// <summary>
    /// Whether somebody goes on waiting when the leader is lost: all members must know entries that name who asked
    /// (<see cref="EntryNames"/>).
    /// </summary>
    bool OutlivesLeader(in TWaiter waiter) => true;

    /// <summary>
    /// Whether a proposal that could not be sent at once is no longer wanted. Asked only while no leader can commit it.
    /// </summary>
    bool IsWithdrawn(in TWaiter waiter) => false;

    /// <summary>The next committed entry.</summary>
    /// <param name="entry">What was proposed, without a name.</param>
    /// <param name="name">Who asked for it.</param>
    /// <param name="waiter">Who waits for it at this node.</param>
    void Apply(in LogEntry entry, EntryName name, in TWaiter waiter);

    /// <summary>A read may be answered from the state that all before it produces.</summary>
    /// <param name="reader">Who asked.</param>
    /// <param name="readId">The number it was registered under.</param>
    void Confirm(in TWaiter reader, long readId);

    /// <summary>A proposal did nothing, and will not.</summary>
    void Refuse(in TWaiter waiter, ProposalRefusal reason);

    /// <summary>
    /// A proposal has failed, or nobody can tell what became of it; or a read was not confirmed.
    /// </summary>
    void Lose(in TWaiter waiter, ProposalFate fate);

    /// <summary>
    /// Somebody waits for another entry than before: what this member appended as a leader may be lost.
    /// </summary>
    void GoesOn(in TWaiter waiter)
    {
    }

    /// <summary>Role, term or leader changed.</summary>
    void Changed(in RaftChange change)
    {
    }

    /// <summary>This member has begun to lead. What is proposed here stands before all that waited.</summary>
    void Won(RaftServer server)
    {
    }

    /// <summary>An input has ended.</summary>
    void Taken(RaftServer server)
    {
    }

    /// <summary>The lock is free again: what was noted may be done.</summary>
    void Deliver()
    {
    }
}

/// <summary>What a <see cref="RaftDriver{TWaiter}"/> needs from the replica that it is a part of.</summary>
internal interface IDriverOwner
{
    /// <summary>The last entry that the state machine has applied.</summary>
    long AppliedIndex { get; }

    /// <summary>Called within a step when a snapshot from the leader is complete, and has to become the state.</summary>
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
    bool TryTake(RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameScratch scratch);
}
