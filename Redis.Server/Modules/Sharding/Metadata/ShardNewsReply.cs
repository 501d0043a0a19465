using System.Globalization;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The reply to RAFT.SHARDGROUP NEWS, by which groups of the release before learn of each other's nodes: of each group its
/// id, term and index of the entry in which it noted them, and id and address of each, the leader first.
/// </summary>
internal static class ShardNewsReply
{
    public static void Write(ShardGroup group, RespWriter reply)
    {
        reply.ArrayHeader(1);
        reply.ArrayHeader(4);
        reply.BulkString(group.Id);
        reply.Integer(group.Version.Term);
        reply.Integer(group.Version.Index);
        reply.ArrayHeader(2 * group.Nodes.Count);
        foreach (ShardNode node in group.Nodes)
        {
            reply.BulkString(node.Id);
            reply.BulkString(node.Address);
        }
    }

    /// <exception cref="IOException">It is none.</exception>
    public static IReadOnlyList<ShardGroup> Read(RespReply reply) =>
        reply.Items.Count > 0 ? [.. reply.Items.Select(ReadGroup)]
            : throw new IOException($"no news of shard groups: {reply}");

    private static ShardGroup ReadGroup(RespReply reply) =>
        reply.Items is [{ Text: { Length: ShardGroup.IdLength } id }, var term, var index, var nodes]
            && TryNumber(term.Text, out long inTerm) && TryNumber(index.Text, out long at)
            ? new ShardGroup(id, [], [.. nodes.Items.Chunk(2).Where(pair => pair.Length == 2)
                .Select(pair => new ShardNode(pair[0].Text, pair[1].Text))])
            { Version = new EntryId(inTerm, at) }
            : throw new IOException($"no shard group: {reply}");

    private static bool TryNumber(string text, out long number) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number);
}
