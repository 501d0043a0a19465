namespace Redis.Server.Frontend;

/// <summary>RAFT.ACCESS: reports this node's authentication settings, so that other nodes can compare theirs.</summary>
internal static class AccessCommand
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti |
        CommandFlags.Loading | CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("raft.access", 1, Flags, AclCategories.None, (client, _, reply) =>
        {
            IReadOnlyList<string> words = client.Services.Access.LocalSummary.Words;
            reply.ArrayHeader(words.Count);
            foreach (string word in words)
                reply.BulkString(System.Text.Encoding.ASCII.GetBytes(word));
        }),
    ];
}
