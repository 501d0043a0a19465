using Raft.Core;

namespace Redis.Server.Frontend;

/// <summary>Who waits for an entry, or for a read to be confirmed: a client's stream, or an action.</summary>
/// <param name="Stream">Whose request it is; null: an action waits.</param>
/// <param name="Number">The request's number in the stream.</param>
/// <param name="Done">What to run on the application's turn, with what became of it.</param>
/// <param name="Command">The row of a write for which this node may have to answer a refusal; null: a
/// transaction.</param>
/// <param name="Watches">What decides the transaction, in a group where the leader does (<see cref="WatchCheck"/>).</param>
/// <param name="IsPatient">The action waits for the next leader, too, if one is lost.</param>
/// <param name="IsRead">The stream waits for the reads of a batch, whose last request has the number.</param>
internal readonly record struct Proposer(RequestStream? Stream, long Number, Action<ProposalFate>? Done,
    Command? Command = null, WatchSet? Watches = null, bool IsPatient = false, bool IsRead = false);
