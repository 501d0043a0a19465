using Raft.Core;

namespace Redis.Server;

/// <summary>What the application needs of its node.</summary>
internal interface IApplicationHost
{
    /// <summary>Whether this member leads.</summary>
    bool Leads { get; }

    /// <summary>busy-reply-threshold in milliseconds.</summary>
    long BusyThreshold { get; }

    /// <summary>
    /// Proposes an entry that no client asked for, such as a tick, and reports its fate; false if this node does not
    /// lead.
    /// </summary>
    bool Propose(byte[] payload, Action<ProposalFate> done);

    /// <summary>As <see cref="Propose"/>, through another node if that leads; false if none does.</summary>
    bool ProposeAnywhere(byte[] payload, Action<ProposalFate> done);

    /// <summary>
    /// Proposes the blocking command at the head of a stream again: its wait was ended without need. On the apply thread.
    /// </summary>
    void Resume(RequestStream stream, byte[] payload);

    /// <summary>Proposes the next attempt of the transaction at the head of a stream. On the apply thread.</summary>
    void ProposeAgain(RequestStream stream, byte[] payload);

    /// <summary>
    /// Proposes the read at the head of a stream as a write; false if the group cannot do that. On the apply thread.
    /// </summary>
    bool TryPromote(RequestStream stream, byte[] payload);

    /// <summary>A batch with entries was applied. Not on the application's turn.</summary>
    void Progressed();

    /// <summary>A configuration was applied. On the application's turn.</summary>
    void ConfigurationApplied(ClusterConfiguration configuration);

    /// <summary>Lifts the limit on committed entries that wait to be applied, or sets it again.</summary>
    void LiftBound(bool isLifted);

    /// <summary>
    /// Asks the request whose turn it is again, where this group refuses it because another has its key; false when the
    /// refusal is the reply. On the application's turn.
    /// </summary>
    /// <param name="stream">Whose request.</param>
    /// <param name="refusal">The error reply.</param>
    /// <param name="asked">The payload that was refused.</param>
    bool TryRedirect(RequestStream stream, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> asked);

    /// <summary>
    /// Holds the reply to the request whose turn it is back, where other groups have to take over first what it changed;
    /// false when there is nothing to wait for. On the application's turn.
    /// </summary>
    bool TryHoldReply(RequestStream stream, RespWriter reply);
}
