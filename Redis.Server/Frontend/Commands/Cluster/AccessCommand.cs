using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>RAFT.ACCESS: reports this node's authentication settings, so that other nodes can compare theirs.</summary>
internal sealed class AccessCommand(AccessComparison access)
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<AccessCommand>("raft.access", 1, RaftCommands.Flags, AclCategories.None, self => self.Run),
    ];

    private void Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<string> words = access.LocalSummary.Words;
        reply.ArrayHeader(words.Count);
        foreach (string word in words)
            reply.BulkString(System.Text.Encoding.ASCII.GetBytes(word));
    }
}
