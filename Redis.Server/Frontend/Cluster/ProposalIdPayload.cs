namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// The outermost header of a log entry's payload: a one-byte tag and the proposal id. The id identifies the node that
/// proposed the entry. When a command such as BLPOP blocks, every node thus knows which node its client is connected
/// to. Used only once all members support <see cref="GroupVersion.ProposalIds"/>.
/// </summary>
internal static class ProposalIdPayload
{
    public static ProposalHeader Header { get; } = new([EntryPayload.ProposalId]);
}
