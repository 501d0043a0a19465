using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// The callbacks and settings that a program gives its <see cref="RaftReplica"/>. This base interface holds those that
/// do not involve individual requests; implement <see cref="IReplicaHost{TWaiter}"/>.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public interface IReplicaHost
{
    /// <summary>
    /// The timestamp for new entries, in Unix milliseconds. Return <see cref="ClusterClock.Now"/> of
    /// <see cref="RaftReplica.ClusterClock"/> to tolerate clocks that are wrong, or are set back. Read by any thread.
    /// </summary>
    long EntryTime { get; }

    /// <summary>How long a proposal or a read may wait without progress, or for the next leader.</summary>
    TimeSpan RequestTimeout => TimeSpan.FromSeconds(10);

    /// <summary>The longest time until the next tick. Read by the clock's thread after each tick.</summary>
    TimeSpan TickInterval => TimeSpan.FromMilliseconds(25);

    /// <summary>
    /// Whether a follower may commit its forwarded proposals before this leader does
    /// (<see cref="RaftServer.AnnounceSync"/>). Read within a step. Default: false.
    /// </summary>
    bool AllowsFollowerCommit => false;

    /// <summary>
    /// Called under the consensus lock when this member has become the leader. Entries that are appended here precede
    /// all queued proposals.
    /// </summary>
    void OnBecameLeader(RaftServer server)
    {
    }

    /// <summary>Called at the end of every step, before the consensus lock is released.</summary>
    void OnStepCompleted(RaftServer server)
    {
    }

    /// <summary>
    /// Called when the log cannot be written any more, after a leader has stepped down. By default the replica fails.
    /// </summary>
    void OnLogFailed(Exception exception) => Fail(exception);

    /// <summary>
    /// Called on any thread, possibly within a step, when the replica cannot continue. The program must then dispose of
    /// the replica.
    /// </summary>
    void Fail(Exception exception);
}

/// <summary>Receives the committed entries and the request outcomes of a <see cref="RaftReplica{TWaiter}"/>.</summary>
/// <remarks>
/// The replica hands each waiter back exactly once: in <see cref="OnCommitted"/>, <see cref="OnReadConfirmed"/>,
/// <see cref="OnRefused"/>, <see cref="OnLost"/> or <see cref="OnCoveredBySnapshot"/>. These methods are called within
/// a step, so they must not block or begin another step. They usually queue an item for the
/// <see cref="ApplyLoop{TWork}"/>, which keeps their order.
/// </remarks>
/// <typeparam name="TWaiter">Identifies a request. Its default value stands for no request.</typeparam>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public interface IReplicaHost<TWaiter> : IReplicaHost
{
    /// <summary>
    /// Whether a request keeps waiting when its leader is lost. A waiting proposal is resent with an id in its
    /// <see cref="ProposalHeader"/>, so return true for a proposal only if all members understand that header.
    /// </summary>
    bool SurvivesLeaderChange(in TWaiter waiter) => true;

    /// <summary>
    /// Whether the host no longer wants a proposal that had to be queued. The replica asks only while no leader can
    /// commit the proposal, so the proposal can safely be dropped.
    /// </summary>
    bool IsWithdrawn(in TWaiter waiter) => false;

    /// <summary>
    /// Whether a proposal goes on waiting although its timeout has passed or its leader is lost, because giving up
    /// would lose something. The replica may ask repeatedly, and the host may record in the waiter that it is overdue.
    /// As with <see cref="SurvivesLeaderChange"/>, return true only if all members understand the proposal header. An
    /// installed snapshot or a stop can still leave the outcome unknown.
    /// </summary>
    /// <param name="waiter">Identifies the proposal.</param>
    /// <param name="payload">Its payload, without a <see cref="ProposalHeader"/>.</param>
    /// <param name="mayCommit">False if no leader has it, so that it would be refused.</param>
    bool AwaitsOutcome(in TWaiter waiter, ReadOnlySpan<byte> payload, bool mayCommit) => false;

    /// <summary>Delivers the next committed entry, of any type.</summary>
    /// <param name="entry">The entry, without its <see cref="ProposalHeader"/>.</param>
    /// <param name="id">
    /// The proposal id from that header. Record it in <see cref="AppliedProposals"/>, the table that prevents a resent
    /// proposal from being applied twice.
    /// </param>
    /// <param name="waiter">The request that proposed the entry at this member, if any.</param>
    void OnCommitted(in LogEntry entry, ProposalId id, in TWaiter waiter);

    /// <summary>Reports that a read is linearizable once the entries delivered so far have been applied.</summary>
    void OnReadConfirmed(in TWaiter reader);

    /// <summary>Reports that a proposal has not taken effect, and never will.</summary>
    void OnRefused(in TWaiter waiter, ProposalRefusal reason);

    /// <summary>Reports that a proposal was overwritten or has an unknown outcome, or that a read has failed.</summary>
    void OnLost(in TWaiter waiter, ProposalFate fate);

    /// <summary>
    /// Reports that an installed snapshot may include a proposal, whose entry this member will never apply. Like the
    /// other outcomes, it is reported within a step. The apply loop runs that step once it has loaded the snapshot. By
    /// default the outcome is unknown.
    /// </summary>
    /// <param name="waiter">Identifies the proposal.</param>
    /// <param name="id">The id with which it was forwarded; its sequence number is 0 if it was not.</param>
    /// <param name="entry">If it was not forwarded, the entry that this member appended as the leader.</param>
    void OnCoveredBySnapshot(in TWaiter waiter, ProposalId id, EntryId entry) => OnLost(waiter, ProposalFate.Unknown);

    /// <summary>
    /// Reports that a proposal was queued again. This member appended it as the leader and was then deposed, so its
    /// entry may be overwritten. The proposal may then be committed in a different entry.
    /// </summary>
    void OnProposalRequeued(in TWaiter waiter)
    {
    }
}
