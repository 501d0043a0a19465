using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// The program around a <see cref="RaftDriver{TWaiter}"/>: does something with what Raft decides. Under the lock of
/// consensus, where nothing else is said.
/// </summary>
/// <typeparam name="TWaiter">Who waits for an entry or a read. Its default is nobody.</typeparam>
internal interface IDriverHost<TWaiter>
{
    /// <summary>What entries are stamped with: milliseconds since the Unix epoch. Any thread.</summary>
    long Time { get; }

    /// <summary>The last entry that the state machine has finished. Any thread.</summary>
    long Applied { get; }

    /// <summary>How long a proposal or a read waits without progress, or for the next leader.</summary>
    TimeSpan Patience { get; }

    /// <summary>
    /// Whether somebody goes on waiting when the leader is lost: all members must know entries that name who asked
    /// (<see cref="EntryNames"/>).
    /// </summary>
    bool OutlivesLeader(in TWaiter waiter);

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
    void GoesOn(in TWaiter waiter);

    /// <summary>A snapshot that has come whole has to become the state.</summary>
    void Install(RaftSnapshot snapshot);

    /// <summary>Role, term or leader changed.</summary>
    void Changed(in RaftChange change);

    /// <summary>This member has begun to lead. What is proposed here stands before all that waited.</summary>
    void Won(RaftServer server);

    /// <summary>An input has ended.</summary>
    void Taken(RaftServer server);

    /// <summary>Takes a frame that only programs of its kind know; false when it is not known here either.</summary>
    /// <exception cref="FormatException">It is damaged.</exception>
    bool TryTake(RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameScratch scratch);

    /// <summary>The lock is free again: what was noted may be done.</summary>
    void Deliver();

    /// <summary>Nothing that Raft says from here on could be trusted.</summary>
    void Fail(Exception exception);
}
