using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Detects a copied data directory. Two processes with one identity could vote twice in a term, and the directory's
/// lock does not cover a copy. So a node that starts at a new address checks whether another process with its identity
/// is running at its old address. The node already connects to the other members during that check, so they make the
/// same check before they accept a member's new address.
/// </summary>
internal static class DuplicateIdentityCheck
{
    /// <exception cref="StorageException">A node with the same identity runs at the old address.</exception>
    public static async Task RunAsync(MembershipContext context, CancellationToken stopping)
    {
        string? old = context.Configuration.Find(context.NodeId)?.Address;
        if (string.IsNullOrEmpty(old) || context.Mesh.OwnAddress is not { } own || HostPort.AreSame(old, own))
            return;

        // The old address may be another name of this very process.
        string? instance = await FindInstanceAsync(context, context.NodeId, old, stopping).ConfigureAwait(false);
        if (instance is null || instance == context.Instance)
            return;

        throw new StorageException(
            $"Node {context.NodeId} of this cluster runs at {old} already: '{context.Replica.Files!.Path}' is a copy "
            + "of its data directory. Start this node with an empty directory and let it join. To move the other "
            + "node instead, stop it for good and then copy its directory again: this copy lacks its latest writes.");
    }

    /// <summary>
    /// Whether a member's new address was announced by a copy: the original process still answers at the old address,
    /// and does not answer at the new one. A copy stops as soon as it finds the original, so it may be silent by now.
    /// </summary>
    public static async Task<bool> IsCopyAsync(MembershipContext context, Member member, string address)
    {
        string? original = await FindInstanceAsync(context, member.Id, member.Address, default).ConfigureAwait(false);
        if (original is null)
            return false;

        string? atNewAddress = await FindInstanceAsync(context, member.Id, address, default).ConfigureAwait(false);
        return atNewAddress != original;
    }

    /// <summary>The instance of the member at an address. Null if the member does not report one there.</summary>
    private static async Task<string?> FindInstanceAsync(
        MembershipContext context, int nodeId, string address, CancellationToken stopping)
    {
        using CancellationTokenSource limit = MembershipContext.NewTimeout(context.Options.ConnectTimeout, stopping);
        try
        {
            // False means that the node there regards this node as removed from the cluster.
            if (!await context.Protocol.HandshakeAsync(nodeId, address, limit.Token).ConfigureAwait(false))
                return null;

            MembershipReply reply = await context.Protocol.GetInstanceAsync(address, limit.Token).ConfigureAwait(false);
            return reply is { Status: MembershipStatus.Done, Text.Length: > 0 } ? reply.Text : null;
        }
        catch (IOException)
        {
            return null;
        }
    }
}
