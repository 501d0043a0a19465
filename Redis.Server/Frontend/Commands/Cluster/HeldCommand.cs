using System.Globalization;
using System.Text;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.HELD, with which an operator recovers a held node (<see cref="EntryHolds"/>). Every member accepts the command,
/// even while it is held or runs a long script.
/// </summary>
internal sealed class HeldCommand(IGroupView group, NodeStatus nodeStatus, EntryHolds holds, ServerApplyLoop applyLoop)
{
    private const CommandFlags Flags = RaftCommands.Flags | CommandFlags.AllowBusy;

    private const string NotHeld = "ERR this node is not held";

    private static readonly (string Syntax, string Summary)[] Help =
    [
        ("SHOW", "Return the entry at which this node is held, or which it has been applying for two seconds."),
        ("RETRY", "Let this node apply the entry once more."),
        ("RELOAD", "Let this node load the snapshot of a leader that has applied the entry."),
        ("SKIP <index> [FORCE]", "Skip the entry on all members; with FORCE even if one of them may have applied it."),
    ];

    public static IReadOnlyList<Command> Rows { get; } =
        [new LocalCommand<HeldCommand>("raft.held", -2, Flags, AclCategories.None, self => self.Run)];

    private LocalResult Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.HELD", args, reply, Help))
            return LocalResult.Replied;

        if (group.RefusalFor(Need.Member) is { } notRunning)
            return reply.Refuse(notRunning);

        switch (Encoding.ASCII.GetString(args[1]).ToLowerInvariant(), args.Count)
        {
            case ("show", 2):
                Show(reply);
                return LocalResult.Replied;
            case ("retry" or "reload", 2) when nodeStatus.Held is null:
                return reply.Fail(NotHeld);
            case ("retry", 2):
                return Answer(reply, holds.Retry(), "ERR a leader has yet to decide whether the entry is skipped");
            case ("reload", 2):
                return Answer(reply, holds.Reload(), "ERR no leader has reported that it has applied the entry");
            case ("skip", 3):
            case ("skip", 4) when args.Is(3, "force"u8):
                if (!Numbers.TryParseInteger(args[2], out long index) || index <= 0)
                    return reply.Fail("ERR invalid entry index"u8);

                _ = SkipAsync(client.Requests, index, isForced: args.Count == 4);
                return LocalResult.Deferred;
            default:
                reply.Error(
                    "ERR unknown subcommand or wrong number of arguments for '"u8, args[1], "'. Try RAFT.HELD HELP."u8);
                return LocalResult.Replied;
        }
    }

    private void Show(RespWriter reply)
    {
        StuckEntry? held = nodeStatus.Held;
        StuckEntry? entry = held ?? nodeStatus.Slow;
        if (entry is null)
        {
            reply.Null();
            return;
        }

        reply.MapHeader(4);
        reply.BulkString("state"u8);
        reply.BulkString(held is null ? "running"u8 : "held"u8);
        reply.BulkString("index"u8);
        reply.Integer(entry.Index);
        reply.BulkString("command"u8);
        reply.BulkString(Encoding.ASCII.GetBytes(entry.Command));
        reply.BulkString("user"u8);
        reply.BulkString(Encoding.ASCII.GetBytes(entry.User));
    }

    private async Task SkipAsync(RequestQueue queue, long index, bool isForced)
    {
        long number = queue.Head!.Number;
        (SkipOutcome outcome, int member) = await holds.SkipAsync(index, isForced).ConfigureAwait(false);
        string line = outcome == SkipOutcome.Skipped ? "+OK" : $"-{ErrorOf(outcome, index, member)}";

        // Queue the finished reply, which is sent even during a long script. A posted action would wait for the script.
        applyLoop.Add(Work.Resolve(queue, number, Encoding.ASCII.GetBytes($"{line}\r\n")));
        applyLoop.Signal();
    }

    private static string ErrorOf(SkipOutcome outcome, long index, int member) => string.Format(
        CultureInfo.InvariantCulture, outcome switch
        {
            SkipOutcome.Applied =>
                "ERR node {1} has applied entry {0}. At each held node, send RAFT.HELD RELOAD or give it more memory",
            SkipOutcome.AppliedBeforeRestart => "ERR node {1} may have applied entry {0} before it restarted, and "
                + "replied. Give that node more memory, or add FORCE to lose the write",
            SkipOutcome.MemberUnreachable => "ERR node {1} does not answer, and may have applied entry {0}. Start it, "
                + "or add FORCE if it cannot be started, which may lose an acknowledged write",
            SkipOutcome.MemberTooOld => "ERR node {1} runs a release that cannot skip entries. Upgrade it first",
            SkipOutcome.NotStuck => "ERR no node is held at entry {0} or is applying it",
            _ => "TIMEOUT no leader has decided whether entry {0} is skipped. Repeat the command",
        }, index, member);

    private static LocalResult Answer(RespWriter reply, bool isDone, string error)
    {
        if (!isDone)
            return reply.Fail(error);

        reply.Ok();
        return LocalResult.Replied;
    }
}
