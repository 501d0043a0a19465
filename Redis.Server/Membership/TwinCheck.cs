using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Detects a copy of a data directory: two processes with one identity would be one voter with two votes. A lock
/// protects the directory itself. A node that starts at another address than its cluster knows asks first whether it
/// also runs at the old one.
/// </summary>
internal sealed class TwinCheck(
    Consensus consensus, PeerMesh mesh, NodeIdentity self, NodeClient nodeClient, ServerOptions options)
{
    /// <exception cref="StorageException">The node runs where it was.</exception>
    public async Task EnsureAloneAsync()
    {
        string? known = consensus.Read((server, _) => server.Configuration.Find(self.NodeId)?.Address, null);
        if (string.IsNullOrEmpty(known) || mesh.OwnAddress is not { } own || HostPort.AreSame(known, own))
            return;

        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ConnectionTimeout);
        try
        {
            await nodeClient.MeetAsync(self.ForPeers, self.NodeId, known, limit.Token).ConfigureAwait(false);
            RespReply answer = await nodeClient.AskAsync(known, ["RAFT.NODE", "INSTANCE"], limit.Token)
                .ConfigureAwait(false);
            if (answer.IsError || answer.Text == self.Instance)
                return; // probably this process itself, under another name
        }
        catch (IOException)
        {
            return; // it has moved, and nobody runs at the old address
        }

        throw new StorageException(
            $"Node {self.NodeId} of this cluster runs at {known} already: '{options.Directory}' is a copy of its data directory. "
            + "Start this node with an empty directory and let it join, or stop the other one for good.");
    }
}
