using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Finds the leaders of other shard groups, and adds those groups to this group's slot table. A group that is restored
/// from a backup gets a new id, and is called the successor of the original. Thread-safe.
/// </summary>
internal sealed class GroupFinder(NodeClient nodeClient, RaftSection options, ShardState state,
    ShardProposals proposals, GrowthCheck growth)
{
    private const int MaxRedirects = 5;

    /// <summary>Sends a request to each address in turn, following redirects, until one succeeds.</summary>
    /// <returns>The reply and its connection, which the caller closes.</returns>
    /// <exception cref="IOException">Every address has failed; the message gives the last reason.</exception>
    public async Task<(RespClient Client, RespReply Reply)> AskLeaderAsync(IEnumerable<string> addresses,
        ReadOnlyMemory<byte> request, CancellationToken stop = default)
    {
        string failure = "none of its nodes is known";
        Queue<string> untried = new(addresses);
        int redirects = 0;
        while (untried.TryDequeue(out string? address))
        {
            using CancellationTokenSource timeout = CancellationTokenSource.CreateLinkedTokenSource(stop);
            Platform.CancelAfter(timeout, options.ConnectionTimeout + options.ResponseTimeout);
            RespClient? client = null;
            try
            {
                client = await nodeClient.ConnectAsync(address, login: null, timeout.Token).ConfigureAwait(false);
                RespReply reply = await client.CallAsync(request, timeout.Token).ConfigureAwait(false);
                if (!reply.IsError)
                    return (client, reply);

                failure = $"{address} answers: {reply}";
                if (reply.MovedTo is { } leader && redirects < MaxRedirects)
                {
                    redirects++;
                    untried = new([leader, .. untried]);
                }
            }
            catch (IOException exception)
            {
                failure = exception.Message;
            }

            client?.Dispose();
        }

        throw new IOException(failure);
    }

    /// <summary>
    /// Adds the group of the node at <paramref name="address"/> to the slot table, in place of its predecessor if the
    /// table has one. Returns null on success, or the reason for the failure.
    /// </summary>
    public async Task<string?> LinkAsync(string ownId, string address)
    {
        RespReply description;
        try
        {
            description = await CallShardGroupAsync(address, "GET").ConfigureAwait(false);
        }
        catch (IOException exception)
        {
            return exception.Message;
        }

        if (ShardGroup.Parse(description) is not { } group)
            return $"{address} does not reply with a shard group: {description}";

        GroupDigest digest;
        try
        {
            digest = GroupDigest.Read((await CallShardGroupAsync(address, "KNOWN").ConfigureAwait(false)).Text);
        }
        catch (IOException exception) when (SingleGroupOptions.IsRefusal(exception.Message))
        {
            return exception.Message;
        }
        catch (IOException)
        {
            digest = new GroupDigest(group.Id); // a group that was never linked has none
        }

        if (state.Coordination.Position.HasDivergedFrom(digest.Position))
            return Coordination.DivergedReason;

        if (FindPredecessor(digest) is not { } predecessor)
        {
            return await RefusalOfOtherAsync(address).ConfigureAwait(false)
                ?? await AddAsync(ownId, group).ConfigureAwait(false);
        }

        if (await ReplaceAsync(predecessor, group.Id).ConfigureAwait(false) is { } refusal)
            return refusal;

        return await ProposeNodeListAsync(group, digest).ConfigureAwait(false);
    }

    /// <summary>Adds a new group to the slot table. Returns null on success, or the reason for the failure.</summary>
    public async Task<string?> AddAsync(string ownId, ShardGroup group) =>
        await growth.RunAsync().ConfigureAwait(false)
        ?? await proposals.RunAsync(new ShardWriter(ShardAction.Add).Text(ownId).Group(group)).ConfigureAwait(false);

    /// <summary>
    /// Gives a group in the slot table the id of its successor, unless a node of the old group still answers. Returns
    /// null on success, or the reason for the failure.
    /// </summary>
    public async Task<string?> ReplaceAsync(ShardGroup old, string successorId)
    {
        foreach (ShardNode node in old.Nodes)
        {
            if (await IsLiveMemberAsync(node.Address, old.Id).ConfigureAwait(false))
                return $"it is a copy of shard group {old.Id}, which answers at {node.Address}";
        }

        ShardWriter entry = new ShardWriter(ShardAction.AssignSuccessorId).Text(old.Id).Text(successorId);
        return await proposals.RunAsync(entry).ConfigureAwait(false);
    }

    /// <summary>
    /// Requests a group's digest. Returns null if the node does not answer, or if its group was never linked to another
    /// group.
    /// </summary>
    public async Task<GroupDigest?> TryFetchDigestAsync(string address)
    {
        RespReply reply;
        try
        {
            reply = await CallShardGroupAsync(address, "KNOWN").ConfigureAwait(false);
        }
        catch (IOException)
        {
            return null;
        }

        return GroupDigest.Read(reply.Text);
    }

    private ShardGroup? FindPredecessor(GroupDigest successor)
    {
        ShardTable? table = state.Table;
        return table?.Groups.FirstOrDefault(known => successor.IsSuccessorOf(known.Id, table.Successors));
    }

    private async Task<string?> RefusalOfOtherAsync(string address)
    {
        try
        {
            await CallShardGroupAsync(address, "MAYGROW").ConfigureAwait(false);
            return null;
        }
        catch (IOException exception)
        {
            return GrowthCheck.IsRefusal(exception.Message) ? exception.Message : null;
        }
    }

    private Task<string?> ProposeNodeListAsync(ShardGroup group, GroupDigest digest)
    {
        EntryId nodeListVersion = digest.Nodes.GetValueOrDefault(group.Id);
        ShardWriter entry = new ShardWriter(ShardAction.Nodes).Text(group.Id).Nodes(group.Nodes).Entry(nodeListVersion);
        return proposals.RunAsync(entry);
    }

    private async Task<bool> IsLiveMemberAsync(string address, string groupId)
    {
        using CancellationTokenSource timeout = Platform.NewTimeout(options.ConnectionTimeout);
        try
        {
            // A node's id begins with that of its group.
            RespReply nodeId = await nodeClient.CallAsync(address, ["CLUSTER", "MYID"], timeout.Token)
                .ConfigureAwait(false);
            return !nodeId.IsError && nodeId.Text.StartsWith(groupId, StringComparison.Ordinal);
        }
        catch (IOException)
        {
            return false;
        }
    }

    private async Task<RespReply> CallShardGroupAsync(string address, string subcommand)
    {
        (RespClient client, RespReply reply) = await AskLeaderAsync(
            [address], RespClient.Request("RAFT.SHARDGROUP", subcommand)).ConfigureAwait(false);
        client.Dispose();
        return reply;
    }
}
