using System.Text;
using Raft.Storage;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Info;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>RAFT.COMPARE, which compares digests of the members' data.</summary>
internal sealed class CompareCommand(IGroupView group, INodeControl control)
{
    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand<CompareCommand>("raft.compare", 1, RaftCommands.Flags, AclCategories.None,
            self => self.Compare)];

    private LocalResult Compare(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
            return reply.Refuse(notRunning);

        _ = CompareAsync(client);
        return LocalResult.Deferred;
    }

    private async Task CompareAsync(ClientConnection client)
    {
        StateComparison result = await control.Digests.CompareAsync().ConfigureAwait(false);
        client.Complete(reply =>
        {
            reply.MapHeader(4);
            reply.BulkString("outcome"u8);
            reply.BulkString(Encoding.ASCII.GetBytes(RaftInfoSection.NameOf(result.Outcome)));
            reply.BulkString("index"u8);
            reply.Integer(result.Index);
            WriteIds(reply, "agreeing"u8, result.Agreeing);
            WriteIds(reply, "differing"u8, result.Differing);
        });
    }

    private static void WriteIds(RespWriter reply, ReadOnlySpan<byte> name, IReadOnlyList<int> ids)
    {
        reply.BulkString(name);
        reply.ArrayHeader(ids.Count);
        foreach (int id in ids)
            reply.Integer(id);
    }
}
