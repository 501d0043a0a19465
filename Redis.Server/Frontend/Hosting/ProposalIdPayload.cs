using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The outermost header of a log entry's payload. It holds the proposal id, which identifies the proposing node, so
/// every node knows where the client of a blocked command is connected. Requires
/// <see cref="GroupVersion.ProposalIds"/>.
/// </summary>
internal static class ProposalIdPayload
{
    public static ProposalHeader Header { get; } = new([EntryPayload.ProposalId]);
}
