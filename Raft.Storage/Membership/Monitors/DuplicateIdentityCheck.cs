namespace Raft.Storage.Membership;

/// <summary>
/// Detects a copied data directory. Two processes with one identity could vote twice in a term, and the directory's
/// lock does not cover a copy. So a node that starts at a new address checks whether another process with its identity
/// is running at its old address.
/// </summary>
internal static class DuplicateIdentityCheck
{
    /// <exception cref="StorageException">A node with the same identity runs at the old address.</exception>
    public static async Task RunAsync(MembershipContext context, CancellationToken stopping)
    {
        string? old = context.Configuration.Find(context.NodeId)?.Address;
        if (string.IsNullOrEmpty(old) || context.Mesh.OwnAddress is not { } own || HostPort.AreSame(old, own))
            return;

        using CancellationTokenSource limit = MembershipContext.NewTimeout(context.Options.ConnectTimeout, stopping);
        try
        {
            // False means that the node there regards this node as removed from the cluster.
            if (!await context.Protocol.HandshakeAsync(context.NodeId, old, limit.Token).ConfigureAwait(false))
                return;

            // The old address may be another name of this very process. To find out, ask for the instance id, which is
            // random for each run of a node.
            MembershipReply reply = await context.Protocol.GetInstanceAsync(old, limit.Token).ConfigureAwait(false);
            if (reply is not { Status: MembershipStatus.Done, Text.Length: > 0 } || reply.Text == context.Instance)
                return;
        }
        catch (IOException)
        {
            // No node with this identity answers at the old address, so this node has simply moved.
            return;
        }

        throw new StorageException(
            $"Node {context.NodeId} of this cluster runs at {old} already: '{context.Replica.Files!.Path}' is a copy "
            + "of its data directory. Start this node with an empty directory and let it join, or stop the other one "
            + "for good.");
    }
}
