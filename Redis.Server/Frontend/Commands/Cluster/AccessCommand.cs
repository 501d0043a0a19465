using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.ACCESS [version]: reports this node's authentication settings, so that other nodes can compare theirs. A node
/// whose release has the same newest group version also gets the digest of the permissions. RAFT.ACCESS RESTORE
/// users inheriting: lists the changes of users that the restore of a backup with these users would leave.
/// </summary>
internal sealed class AccessCommand(
    AccessComparison access, UserDirectory users, ServerOptions options, INodeControl control)
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<AccessCommand>("raft.access", -1, RaftCommands.Flags, AclCategories.None, self => self.Run),
    ];

    private void Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count == 4 && args.Is(1, "restore"u8))
        {
            ListKeptUsers([args[2].ToArray(), args[3].ToArray()], reply);
            return;
        }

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

    private void ListKeptUsers(byte[][] backup, RespWriter reply)
    {
        string[] peerPasswords =
            control.HasPeers && users.PeerPasswordHash(options.Raft) is { Length: > 0 } hash ? [hash] : [];
        List<KeptUser> kept;
        try
        {
            kept = users.UsesFile ? [] : [.. users.Replicated.Foresee(backup, peerPasswords)];
        }
        catch (FormatException)
        {
            reply.Error(Errors.Syntax);
            return;
        }

        string[] warnings = [.. kept.Select(user => RestoreWarnings.Describe(users, user)).OfType<string>()];
        reply.ArrayHeader(warnings.Length);
        foreach (string warning in warnings)
            reply.BulkString(AclText.Bytes(warning));
    }
}
