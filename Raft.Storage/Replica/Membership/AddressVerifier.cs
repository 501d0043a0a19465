using Raft.Storage.Links;

namespace Raft.Storage.Membership;

/// <summary>
/// Verifies which node is at an address, before the address enters the configuration. A member is recognized by its
/// handshake. A joining node has no node id yet, so it is recognized by its "instance": a random id of its current run
/// (<see cref="ClusterMembership.Instance"/>).
/// </summary>
internal sealed class AddressVerifier(MembershipContext context)
{
    /// <returns>Null if the process with this instance is at the address; otherwise what is wrong.</returns>
    public async Task<string?> VerifyInstanceAsync(string address, string instance)
    {
        try
        {
            MembershipReply reply = await CallAsync(address, context.Protocol.GetInstanceAsync).ConfigureAwait(false);
            return reply.Status switch
            {
                MembershipStatus.Done when reply.Text == instance || IsWithheld(reply) => null,
                MembershipStatus.Done => Advice("leads to another node"),
                MembershipStatus.Denied => $"address {address} refuses the leader: {reply.Text}",
                _ => Advice($"is where this node is refused ({reply.Text})"),
            };
        }
        catch (IOException exception)
        {
            return Advice($"cannot be reached from here ({exception.Message})");
        }

        string Advice(string problem) =>
            $"address {address} {problem}: set {context.SettingNames.Address} to where the other nodes reach this one";
    }

    /// <summary>
    /// Whether an address in the configuration leads to the joining node, possibly under another host name.
    /// </summary>
    /// <param name="registered">The address in the configuration.</param>
    /// <param name="address">The address that the joining node gave.</param>
    /// <param name="instance">The instance of the joining node.</param>
    public async Task<bool> IsSameNodeAsync(string registered, string address, string instance)
    {
        if (HostPort.AreSame(registered, address))
            return true;

        try
        {
            MembershipReply reply =
                await CallAsync(registered, context.Protocol.GetInstanceAsync).ConfigureAwait(false);
            using CancellationTokenSource limit = Platform.NewTimeout(NameCache.LookupTimeout);
            if (!IsWithheld(reply))
                return reply.Text == instance;

            // Without an instance to compare, check whether both names resolve to a common address.
            IReadOnlyList<string> known = await HostNames.ResolveAsync(registered, limit.Token).ConfigureAwait(false);
            IReadOnlyList<string> given = await HostNames.ResolveAsync(address, limit.Token).ConfigureAwait(false);
            return known.Intersect(given).Any();
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return false;
        }
    }

    /// <returns>Null if the member is at the address; otherwise what is wrong.</returns>
    public async Task<string?> VerifyMemberAsync(int nodeId, string address)
    {
        if (nodeId == context.NodeId)
        {
            // A node cannot always reach itself at its advertised address, for example behind NAT.
            return context.Mesh.OwnAddress is { } own && HostPort.AreSame(address, own)
                ? null
                : await VerifyInstanceAsync(address, context.Instance).ConfigureAwait(false);
        }

        try
        {
            bool isAccepted = await CallAsync(
                address, (at, limit) => context.Protocol.HandshakeAsync(nodeId, at, limit)).ConfigureAwait(false);
            return isAccepted ? null : $"address {address} leads to a node that says this one was removed";
        }
        catch (IOException exception)
        {
            return $"address {address} does not lead to node {nodeId}: {exception.Message}";
        }
    }

    /// <summary>
    /// Makes a call within the connection timeout. If it fails while the host name's first lookup is still running,
    /// calls once more when the lookup succeeds. A refused address ends the request, so a slow name server must not
    /// cause a refusal.
    /// </summary>
    private async Task<T> CallAsync<T>(string address, Func<string, CancellationToken, Task<T>> call)
    {
        using CancellationTokenSource first = Platform.NewTimeout(context.Options.ConnectTimeout);
        try
        {
            return await call(address, first.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when ((exception is IOException or OperationCanceledException)
            && HostPort.TryParse(address, out string host, out _))
        {
            if (!await NameCache.Shared.WaitForFirstLookupAsync(host).ConfigureAwait(false))
                throw;
        }

        using CancellationTokenSource second = Platform.NewTimeout(context.Options.ConnectTimeout);
        return await call(address, second.Token).ConfigureAwait(false);
    }

    /// <summary>
    /// Whether the node replied without its instance, because its access rules hide the instance from the leader. Such
    /// a node may still join.
    /// </summary>
    private static bool IsWithheld(MembershipReply reply) => reply is { Status: MembershipStatus.Done, Text: "" };
}
