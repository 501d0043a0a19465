using System.Globalization;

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
        return Read(reply) ?? throw new IOException($"{address} does not answer with a shard group: {reply}");
    }

    /// <summary>What the group of a node knows; null: it has an older release, or knows no other group.</summary>
    public async Task<Knowledge?> AskKnownAsync(string address)
    {
        try
        {
            return Knowledge.Read((await AskAsync([address], "KNOWN").ConfigureAwait(false)).Text);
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

    /// <summary>What RAFT.SHARDGROUP GET answers; null: it is something else.</summary>
    /// <exception cref="IOException">There is no number where one should be.</exception>
    public static ShardGroup? Read(RespReply reply)
    {
        if (reply.Items is not [{ Text: { Length: ShardGroup.IdLength } id }, var ranges, var nodes])
            return null;

        List<SlotRange> slots = [];
        foreach (RespReply range in ranges.Items)
        {
            if (range.Items is not [var first, var last, var role])
                return null;

            SlotRange slot = new(Number(first.Text), Number(last.Text), (SlotRole)Number(role.Text), 0);
            if (!slot.IsValid)
                return null;

            slots.Add(slot);
        }

        return nodes.Items.All(node => node.Items.Count == 2)
            ? new ShardGroup(id, slots,
                [.. nodes.Items.Select(node => new ShardNode(node.Items[0].Text, node.Items[1].Text))])
            : null;
    }

    private async Task<RespReply> AskAsync(IEnumerable<string> addresses, string question)
    {
        (RespClient client, RespReply reply) = await _search
            .AskAsync(addresses, RespClient.Request("RAFT.SHARDGROUP", question)).ConfigureAwait(false);
        client.Dispose();
        return reply;
    }

    private static int Number(string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
        ? number
        : throw new IOException($"'{text}' is not a slot number");
}
