using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The internal commands RAFT.BACKUP and RAFT.RESTORE, which go through the Raft log. The backup and restore tools, the
/// backup schedule and the log archiver (which copies the log for point-in-time recovery) send them to change the
/// replicated state.
/// </summary>
internal static class BackupCommands
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti
        | CommandFlags.SkipMonitor | CommandFlags.SkipSlowlog | CommandFlags.Logged;

    public static Command RestoreRow { get; } =
        new("raft.restore", -2, Flags, AclCategories.None, Restore) { Since = GroupVersion.Backups };

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("raft.backup", -2, Flags, AclCategories.None, Backup) { Since = GroupVersion.Backups },
        RestoreRow,
    ];

    /// <summary>
    /// Implements RAFT.BACKUP.
    /// <para>BEGIN node interval: acquires or renews the lease that lets one node take the scheduled backup. Replies 1
    /// on success, otherwise 0. The interval between backups is in milliseconds.</para>
    /// <para>DONE: records a completed backup.</para>
    /// <para>ARCHIVED term index time: records that the log has been archived up to that entry.</para>
    /// <para>GAP term index time: like ARCHIVED, but the archive lacks some earlier entries.</para>
    /// <para>MISSING from to: records that the archive lacks the entries between two timestamps.</para>
    /// </summary>
    private static void Backup(CommandContext context, CommandArgs args)
    {
        if (args.Count == 4 && args.Is(1, "begin"u8))
        {
            if (context.TryInteger(args[3], 1, long.MaxValue / 2, out long interval))
                context.Reply.Integer(BackupTimes.Of(context).TryBegin(NameOf(args[2]), interval) ? 1 : 0);
        }
        else if (args.Count == 2 && args.Is(1, "done"u8))
        {
            BackupTimes.Of(context).Done();
            context.Reply.Ok();
        }
        else if (args.Count == 5 && context.Version >= GroupVersion.LogArchive
            && (args.Is(1, "archived"u8) || args.Is(1, "gap"u8)))
        {
            if (context.TryInteger(args[2], 0, context.Step.Entry.Term, out long term)
                && context.TryInteger(args[3], 0, context.Step.Entry.Index - 1, out long index)
                && context.TryInteger(args[4], 0, context.Now, out long time))
            {
                ArchiveState.Of(context).Advance(new LogPoint(new EntryId(term, index), time),
                    isAfterGap: args.Is(1, "gap"u8));
                context.Reply.Ok();
            }
        }
        else if (args.Count == 4 && context.Version >= GroupVersion.ArchiveInspection && args.Is(1, "missing"u8))
        {
            if (context.TryInteger(args[2], 0, context.Now, out long from)
                && context.TryInteger(args[3], from, context.Now, out long to))
            {
                ArchiveState.Of(context).AddGap(from, to);
                context.Reply.Ok();
            }
        }
        else
        {
            context.Reply.Error(Errors.Syntax);
        }
    }

    /// <summary>
    /// Implements RAFT.RESTORE, which uploads an RDB file in pieces and then switches to its data.
    /// <para>BEGIN [REPLACE]: replies with the restore's id. REPLACE allows existing keys to be deleted.</para>
    /// <para>PIECE id offset bytes: adds a piece of the file. Replies 1 if the sender should slow down, otherwise
    /// 0.</para>
    /// <para>CHECK id: waits until the file is loaded.</para>
    /// <para>END id: switches to the new data, and replies with the number of keys.</para>
    /// <para>ABORT: cancels the restore.</para>
    /// </summary>
    private static void Restore(CommandContext context, CommandArgs args)
    {
        RestoreState restoring = RestoreState.Of(context);
        if (args.Is(1, "begin"u8) && (args.Count == 2 || (args.Count == 3 && args.Is(2, "replace"u8))))
        {
            long newId = restoring.Begin(replaces: args.Count == 3, out string error);
            if (newId > 0)
                context.Reply.Integer(newId);
            else
                context.Reply.Error(error);
        }
        else if (args.Count == 2 && args.Is(1, "abort"u8))
        {
            restoring.Abort();
            context.Reply.Ok();
        }
        else if (args.Count <= 2)
        {
            context.Reply.Error(Errors.Syntax);
        }
        else if (context.TryInteger(args[2], out long id))
        {
            ContinueRestore(context, args, restoring, id);
        }
    }

    /// <summary>Runs PIECE, CHECK or END, the subcommands that name a restore by its id.</summary>
    private static void ContinueRestore(CommandContext context, CommandArgs args, RestoreState restoring, long id)
    {
        if (args.Count == 5 && args.Is(1, "piece"u8))
        {
            if (context.TryInteger(args[3], out long offset))
            {
                string? refusal = restoring.Add(id, offset, args[4]);
                Reply(context, refusal, restoring.IsFull ? 1 : 0);
            }
        }
        else if (args.Count == 3 && args.Is(1, "check"u8))
        {
            Reply(context, restoring.Complete(id), 0);
        }
        else if (args.Count == 3 && args.Is(1, "end"u8))
        {
            string? refusal = restoring.End(id);
            Reply(context, refusal, context.Databases.Count);
        }
        else
        {
            context.Reply.Error(Errors.Syntax);
        }
    }

    private static void Reply(CommandContext context, string? error, long value)
    {
        if (error is null)
            context.Reply.Integer(value);
        else
            context.Reply.Error(error);
    }

    /// <summary>
    /// Truncates a node's name and replaces its spaces, because snapshots store it in a space-separated field.
    /// </summary>
    private static string NameOf(ReadOnlySpan<byte> name) =>
        System.Text.Encoding.Latin1.GetString(name[..Math.Min(name.Length, 64)]).Replace(' ', '_');
}
