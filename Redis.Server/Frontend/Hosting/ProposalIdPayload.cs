using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The outermost header of a payload: the proposal id, which identifies the node whose client sent the request. It
/// tells every node who owns a blocked command. Requires <see cref="GroupVersion.ProposalIds"/>.
/// </summary>
internal static class ProposalIdPayload
{
    public static ProposalHeader Names { get; } = new([EntryPayload.ProposalId]);
}
