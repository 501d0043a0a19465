using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// A precondition that the leader checks before it appends a proposal. A follower sends it along with the forwarded
/// proposal; it is not stored in the log.
/// </summary>
internal interface IProposalCondition
{
    /// <summary>The size of its encoding in bytes.</summary>
    int Length { get; }

    /// <summary>Writes the encoding. No length is sent with it, so it must be self-delimiting.</summary>
    /// <param name="destination">Has exactly <see cref="Length"/> bytes.</param>
    void Write(Span<byte> destination);
}

/// <summary>
/// Lets the program refuse a proposal just before the leader appends it to the log. This applies to proposals that
/// followers have forwarded, and to the leader's own proposals that had to wait in its queue. Called under the
/// consensus lock.
/// </summary>
/// <typeparam name="TWaiter">Identifies a request.</typeparam>
internal interface IProposalAdmission<TWaiter>
{
    /// <summary>On the leader: checks a proposal of any member.</summary>
    /// <param name="server">The leader's server.</param>
    /// <param name="log">Its log.</param>
    /// <param name="condition">The precondition that a follower sent with the proposal, or null.</param>
    /// <param name="payload">The payload, without the header that carries the proposal id.</param>
    /// <returns><see cref="ProposalRefusal.None"/> if it may enter the log.</returns>
    ProposalRefusal Admit(RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload);

    /// <summary>
    /// On the leader: an additional check for a queued proposal that was submitted at the leader itself. Called after
    /// the other overload has admitted the payload.
    /// </summary>
    ProposalRefusal Admit(RaftServer server, RaftLog log, in TWaiter waiter) => ProposalRefusal.None;

    /// <summary>On the leader: may change an admitted payload in place, just before it is appended.</summary>
    /// <param name="payload">The payload, without the header that carries the proposal id.</param>
    void Prepare(Span<byte> payload)
    {
    }

    /// <summary>On a follower, before a proposal is sent: provides its condition.</summary>
    /// <param name="waiter">Identifies the proposal.</param>
    /// <param name="wasSent">
    /// Whether the proposal was sent before. A leader may then have appended it already, so the follower can no longer
    /// abort it, and this method must return true.
    /// </param>
    /// <param name="condition">The proposal's condition, or null if it has none.</param>
    /// <returns>False to abort the proposal.</returns>
    bool TryGetCondition(in TWaiter waiter, bool wasSent, out IProposalCondition? condition)
    {
        condition = null;
        return true;
    }

    /// <summary>
    /// On the leader: decodes the condition at the start of the bytes, and reports the length of its encoding.
    /// </summary>
    /// <exception cref="FormatException">The bytes are malformed.</exception>
    IProposalCondition ReadCondition(ReadOnlyMemory<byte> bytes, out int length) =>
        throw new FormatException("A proposal has a condition, but this node knows none.");
}
