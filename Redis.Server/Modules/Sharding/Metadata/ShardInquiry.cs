namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Asks another group what it is, or what it knows: any of its nodes, which may point to their leader.
/// </summary>
internal sealed class ShardInquiry(NodeClient nodeClient, RaftSection options)
{
    private readonly GroupSearch _search = new(nodeClient, options);

    /// <summary>The group that a node belongs to, its leader first.</summary>
    /// <exception cref="IOException">It has not said it; the message tells what it said.</exception>
    public async Task<ShardGroup> AskAsync(string address)
    {
        RespReply reply = await AskAsync([address], "GET").ConfigureAwait(false);
        return ShardGroup.Parse(reply) ?? throw new IOException($"{address} does not answer with a shard group: {reply}");
    }

    /// <summary>What the group of a node knows; null: it has an older release, or knows no other group.</summary>
    public async Task<GroupDigest?> AskKnownAsync(string address)
    {
        try
        {
            return GroupDigest.Read((await AskAsync([address], "KNOWN").ConfigureAwait(false)).Text);
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>Where a node of a group answers; null: nowhere.</summary>
    public async Task<string?> FindAsync(ShardGroup group)
    {
        foreach (string address in group.Nodes.Select(node => node.Address))
        {
            using CancellationTokenSource limit = new(options.ConnectionTimeout);
            try
            {
                RespReply reply = await nodeClient.AskAsync(address, ["CLUSTER", "MYID"], limit.Token)
                    .ConfigureAwait(false);
                if (!reply.IsError && reply.Text.StartsWith(group.Id, StringComparison.Ordinal))
                    return address;
            }
            catch (IOException)
            {
                // the next one
            }
        }

        return null;
    }

    private async Task<RespReply> AskAsync(IEnumerable<string> addresses, string question)
    {
        (RespClient client, RespReply reply) = await _search
            .AskAsync(addresses, RespClient.Request("RAFT.SHARDGROUP", question)).ConfigureAwait(false);
        client.Dispose();
        return reply;
    }
}
