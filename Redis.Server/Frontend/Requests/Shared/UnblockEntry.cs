using System.Globalization;
using System.Text;
using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// RAFT.UNBLOCK, the internal command to which CLIENT UNBLOCK is rewritten. Blocked commands such as BLPOP are part of
/// the replicated state, so ending one takes a log entry. Because RAFT.UNBLOCK is a log entry, it takes effect before
/// the later commands of the sender's pipeline or transaction. For the same reason, its reply says reliably whether the
/// target client was unblocked. Clients cannot call RAFT.UNBLOCK directly.
/// </summary>
internal static class UnblockEntry
{
    private static readonly byte[] Name = "raft.unblock"u8.ToArray();

    // The arguments are the term and index of the blocked command's log entry, and then those of CLIENT UNBLOCK.
    private const int FirstClientArgument = 3;
    private const int MinArguments = FirstClientArgument + 1;

    /// <summary>
    /// The command table's row. Its Form makes the statistics and the slow log show the command as CLIENT UNBLOCK.
    /// </summary>
    public static Command CreateRow(Command clientUnblock) => new("raft.unblock", -MinArguments,
        CommandFlags.Write | CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Fast, AclCategories.None, Run)
    {
        Form = new EntryForm(clientUnblock, static args => args.From(FirstClientArgument).ToList()),
    };

    public static Command RowIn(CommandTable table) => table.Find(Name)!;

    /// <summary>
    /// Rewrites CLIENT UNBLOCK id [TIMEOUT|ERROR] to a RAFT.UNBLOCK request. Returns null if the arguments are invalid,
    /// if the target client has no blocking command in flight, or if this node can neither append nor forward a write.
    /// </summary>
    public static byte[]? Rewrite(ClientRegistry clients, IGroupView group, CommandArgs args)
    {
        // The id is argument 2, and the optional reason is argument 3.
        if (args.Count > 4 || ReasonOf(args, 3) is null || !Numbers.TryParseInteger(args[2], out long id))
            return null;
        if (clients.Find(id)?.Requests.EntryToUnblock is not { } entry)
            return null;
        if (group.State.Role != RaftRole.Leader && group.Is(NodeCondition.NotForwarding))
            return null;
        return FrameRewriting.Build([Name, Digits(entry.Term), Digits(entry.Index)], args, 2);
    }

    /// <summary>
    /// Rewrites the CLIENT UNBLOCK calls in a transaction. Permissions need no check here: any command that the client
    /// may no longer run has already been replaced in the queue.
    /// </summary>
    public static void RewriteQueued(ClientRegistry clients, IGroupView group, CommandTable table,
        TransactionQueue queue)
    {
        for (int i = 0; i < queue.Frames.Count; i++)
        {
            (Command command, byte[] frame) = queue.Frames[i];
            if (command is not LocalCommand { Role: LocalRole.Unblock })
                continue;
            CommandArgs args = RequestParser.ArgsOf(frame);
            if (args.Is(0, "client"u8) && Rewrite(clients, group, args) is { } entry)
                queue.Replace(i, RowIn(table), entry);
        }
    }

    /// <summary>Parses the optional last argument of CLIENT UNBLOCK; null if it is neither TIMEOUT nor ERROR.</summary>
    public static UnblockReason? ReasonOf(CommandArgs args, int at)
    {
        if (args.Count == at || args.Is(at, "timeout"u8))
            return UnblockReason.TimedOut;

        return args.Is(at, "error"u8) ? UnblockReason.Error : null;
    }

    private static byte[] Digits(long number) => Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));

    private static void Run(CommandContext context, CommandArgs args)
    {
        bool wasUnblocked = Numbers.TryParseInteger(args[1], out long term)
            && Numbers.TryParseInteger(args[2], out long index)
            && ReasonOf(args, FirstClientArgument + 1) is { } reason
            && context.State.Waiting.Unblock(new EntryPosition(term, index), reason);
        context.Reply.Integer(wasUnblocked);
    }
}
