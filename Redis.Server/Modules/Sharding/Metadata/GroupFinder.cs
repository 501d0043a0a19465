namespace Redis.Server.Modules.Sharding;

/// <summary>Finds the leaders of other groups, and adds those groups to the table. Thread-safe.</summary>
internal sealed class GroupFinder(NodeClient nodeClient, RaftSection options, ShardState state,
    ShardProposals proposals)
{
    private const int MaxRedirects = 5;

    /// <summary>Sends a request to each address in turn, following redirects, until one succeeds.</summary>
    /// <returns>The reply and its connection, which the caller closes.</returns>
    /// <exception cref="IOException">Every address has failed; the message gives the last reason.</exception>
    public async Task<(RespClient Client, RespReply Reply)> AskLeaderAsync(IEnumerable<string> addresses,
        ReadOnlyMemory<byte> request, CancellationToken stop = default)
    {
        string failure = "none of its nodes is known";
        Queue<string> left = new(addresses);
        int redirects = 0;
        while (left.TryDequeue(out string? address))
        {
            using CancellationTokenSource timeout = CancellationTokenSource.CreateLinkedTokenSource(stop);
            Platform.CancelAfter(timeout, options.ConnectionTimeout + options.ResponseTimeout);
            RespClient? client = null;
            try
            {
                client = await nodeClient.ConnectAsync(address, null, timeout.Token).ConfigureAwait(false);
                RespReply reply = await client.CallAsync(request, timeout.Token).ConfigureAwait(false);
                if (!reply.IsError)
                    return (client, reply);

                failure = $"{address} answers: {reply}";
                if (reply.MovedTo is { } leader && redirects < MaxRedirects)
                {
                    redirects++;
                    left = new([leader, .. left]);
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
    /// Adds the group of the node at <paramref name="address"/> to the slot table. If the new group was restored from
    /// the data of a group that is already in the table, the new group replaces the old one. Returns null on success,
    /// or the reason for the failure.
    /// </summary>
    public async Task<string?> LinkAsync(string ownId, string address)
    {
        (RespReply? reply, string? failure) = await TryAskAsync(address, "GET").ConfigureAwait(false);
        if (reply is null || ShardGroup.Parse(reply) is not { } group)
            return failure ?? $"{address} does not reply with a shard group: {reply}";

        GroupDigest digest = await TryFetchDigestAsync(address).ConfigureAwait(false) ?? new GroupDigest(group.Id);
        if (state.Coordination.Position.HasDivergedFrom(digest.Position))
            return Coordination.DivergedReason;

        ShardTable? table = state.Table;
        ShardGroup? old = table?.Groups.FirstOrDefault(one => digest.Succeeds(one.Id, table.Successors));
        if (old is null)
        {
            return await proposals.RunAsync(new ShardWriter(ShardAction.Add).Text(ownId).Group(group))
                .ConfigureAwait(false);
        }

        if (await ReplaceAsync(old, group.Id).ConfigureAwait(false) is { } refusal)
            return refusal;

        ShardWriter nodes = new ShardWriter(ShardAction.Nodes).Text(group.Id).Nodes(group.Nodes)
            .Entry(digest.Nodes.GetValueOrDefault(group.Id));
        return await proposals.RunAsync(nodes).ConfigureAwait(false);
    }

    /// <summary>
    /// Replaces a group in the slot table with its restored successor, unless a node of the old group still answers.
    /// Returns null on success, or the reason for the failure.
    /// </summary>
    public async Task<string?> ReplaceAsync(ShardGroup old, string successor)
    {
        foreach (ShardNode node in old.Nodes)
        {
            using CancellationTokenSource timeout = Platform.NewTimeout(options.ConnectionTimeout);
            try
            {
                RespReply reply = await nodeClient.CallAsync(node.Address, ["CLUSTER", "MYID"], timeout.Token)
                    .ConfigureAwait(false);
                if (!reply.IsError && reply.Text.StartsWith(old.Id, StringComparison.Ordinal))
                    return $"it is a copy of shard group {old.Id}, which answers at {node.Address}";
            }
            catch (IOException)
            {
                // As expected, this node of the old group is gone.
            }
        }

        return await proposals.RunAsync(new ShardWriter(ShardAction.AssignSuccessorId).Text(old.Id).Text(successor))
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Asks a node for the versions of its group's sharding state. Returns null if the node does not answer, or if its
    /// group was never linked to another group.
    /// </summary>
    public async Task<GroupDigest?> TryFetchDigestAsync(string address)
    {
        (RespReply? reply, _) = await TryAskAsync(address, "KNOWN").ConfigureAwait(false);
        return reply is null ? null : GroupDigest.Read(reply.Text);
    }

    private async Task<(RespReply? Reply, string? Failure)> TryAskAsync(string address, string subcommand)
    {
        try
        {
            (RespClient client, RespReply reply) = await AskLeaderAsync(
                [address], RespClient.Request("RAFT.SHARDGROUP", subcommand)).ConfigureAwait(false);
            client.Dispose();
            return (reply, null);
        }
        catch (IOException exception)
        {
            return (null, exception.Message);
        }
    }
}
