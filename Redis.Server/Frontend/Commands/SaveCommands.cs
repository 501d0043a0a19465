using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.SaveCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// SAVE, BGSAVE and related commands. Every write is already durable in the log, so these commands only take a Raft
/// snapshot on this node. The snapshot is an RDB file, and allows the log to be compacted.
/// </summary>
/// <remarks>
/// With <c>keepsTail</c>, compaction keeps the newest entries for followers that lag a little.
/// </remarks>
internal sealed class SaveCommands(IGroupView group, SnapshotManager snapshots)
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoAsyncLoading;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new Local("save", 1, Flags | CommandFlags.NoMulti, AclCategories.None, self => self.Save)
        { WaitsAtFollowers = true, NeedsReplayedLogIf = _ => Command.Always },
        new Local("bgsave", -1, Flags, AclCategories.None,
            self => (_, args, reply) => self.BackgroundSave(args, reply, "Background saving started"u8))
        {
            // Redis does not fork inside EXEC.
            InTransaction = self => (_, args, reply) =>
                self.BackgroundSave(args, reply, "Background saving scheduled"u8),
            WaitsAtFollowers = true,
            NeedsReplayedLogIf = _ => Command.Always,
        },
        new Local("bgrewriteaof", 1, Flags, AclCategories.None,
            self => (_, _, reply) => self.RewriteLog(reply, isInTransaction: false))
        {
            InTransaction = self => (_, _, reply) => self.RewriteLog(reply, isInTransaction: true),
            WaitsAtFollowers = true,
            NeedsReplayedLogIf = _ => Command.Always,
        },
        new Local("lastsave", 1, CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale,
            AclCategories.Admin | AclCategories.Dangerous, self => self.LastSave) { AllowsPipelining = true },
    ];

    private LocalResult Save(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!IsReady(reply))
            return LocalResult.Replied;

        return client.ReplyWhenDone(snapshots.TakeAsync(keepsTail: true));
    }

    private void BackgroundSave(CommandArgs args, RespWriter reply, ReadOnlySpan<byte> successReply)
    {
        if (args.Count > 2 || (args.Count == 2 && !args.Is(1, "schedule"u8)))
        {
            reply.Error(Errors.Syntax);
        }
        else if (IsReady(reply))
        {
            _ = snapshots.TakeAsync(keepsTail: true);
            reply.SimpleString(successReply);
        }
    }

    /// <summary>BGREWRITEAOF: takes a snapshot, after the one in progress if there is one.</summary>
    private void RewriteLog(RespWriter reply, bool isInTransaction)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
        {
            // Raft is not running on this node yet. Reply with the error that a data command would get.
            reply.Raw(notRunning);
            return;
        }

        bool mustWait = snapshots.IsInProgress;
        _ = snapshots.TakeAsync(keepsTail: true, mustWait);
        reply.SimpleString(mustWait || isInTransaction
            ? "Background append only file rewriting scheduled"u8
            : "Background append only file rewriting started"u8);
    }

    /// <summary>Whether a snapshot can be taken now. If not, writes the error reply.</summary>
    private bool IsReady(RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
            reply.Raw(notRunning);
        else if (snapshots.IsInProgress)
            reply.Error("ERR Background save already in progress"u8);
        else
            return true;

        return false;
    }

    private void LastSave(CommandArgs args, RespWriter reply) =>
        reply.Integer(snapshots.LastTakenAt.ToUnixTimeSeconds());
}
