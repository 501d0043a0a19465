using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.ACCESS [version]: reports this node's authentication settings, so that other nodes can compare theirs. A node
/// whose release has the same newest group version also gets the digest of the permissions.
/// </summary>
internal sealed class AccessCommand(AccessComparison access)
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<AccessCommand>("raft.access", -1, RaftCommands.Flags, AclCategories.None, self => self.Run),
    ];

    private void Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        long version = 0;
        if (args.Count > 2 || (args.Count == 2 && !Numbers.TryParseInteger(args[1], out version)))
        {
            reply.Error(Errors.Syntax);
            return;
        }

        List<string> words = [.. access.LocalSummary.Words];
        if (version == GroupVersion.Newest)
            words.Add(access.LocalPermissions);

        reply.ArrayHeader(words.Count);
        foreach (string word in words)
            reply.BulkString(System.Text.Encoding.ASCII.GetBytes(word));
    }
}
