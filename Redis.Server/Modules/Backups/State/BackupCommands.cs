using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>The internal commands RAFT.BACKUP and RAFT.RESTORE, which go through the Raft log.</summary>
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

    private static void Backup(CommandContext context, CommandArgs args)
    {
        bool hasArchive = context.Version >= GroupVersion.LogArchive;
        if (args.Count == 4 && args.Is(1, "begin"u8))
            AcquireLease(context, args);
        else if (args.Count == 2 && args.Is(1, "done"u8))
            RecordCompletedBackup(context);
        else if (args.Count == 5 && hasArchive && args.Is(1, "archived"u8))
            AdvanceArchive(context, args, isAfterGap: false);
        else if (args.Count == 5 && hasArchive && args.Is(1, "gap"u8))
            AdvanceArchive(context, args, isAfterGap: true);
        else if (args.Count == 4 && context.Version >= GroupVersion.ArchiveInspection && args.Is(1, "missing"u8))
            RecordMissingEntries(context, args);
        else
            context.Reply.Error(Errors.Syntax);
    }

    /// <summary>
    /// BEGIN node interval: acquires or renews the lease that lets one node take the scheduled backup. Replies 1 on
    /// success, otherwise 0. The interval between backups is in milliseconds.
    /// </summary>
    private static void AcquireLease(CommandContext context, CommandArgs args)
    {
        const long maxInterval = long.MaxValue / 2; // so that adding it to a timestamp cannot overflow
        if (context.TryInteger(args[3], min: 1, maxInterval, out long interval))
            context.Reply.Integer(BackupTimes.Of(context).TryBegin(NameOf(args[2]), interval) ? 1 : 0);
    }

    private static void RecordCompletedBackup(CommandContext context)
    {
        BackupTimes.Of(context).Done();
        context.Reply.Ok();
    }

    /// <summary>
    /// ARCHIVED term index time: records that the log has been archived up to that entry, which must precede the one
    /// that is being applied. GAP does the same for an archive that lacks some earlier entries.
    /// </summary>
    private static void AdvanceArchive(CommandContext context, CommandArgs args, bool isAfterGap)
    {
        if (context.TryInteger(args[2], min: 0, max: context.Step.Entry.Term, out long term)
            && context.TryInteger(args[3], min: 0, max: context.Step.Entry.Index - 1, out long index)
            && context.TryInteger(args[4], min: 0, max: context.Now, out long time))
        {
            ArchiveState.Of(context).Advance(new LogPoint(new EntryId(term, index), time), isAfterGap);
            context.Reply.Ok();
        }
    }

    /// <summary>MISSING from to: records that the archive lacks the entries between two timestamps.</summary>
    private static void RecordMissingEntries(CommandContext context, CommandArgs args)
    {
        if (context.TryInteger(args[2], min: 0, max: context.Now, out long from)
            && context.TryInteger(args[3], min: from, max: context.Now, out long to))
        {
            ArchiveState.Of(context).AddGap(from, to);
            context.Reply.Ok();
        }
    }

    /// <summary>
    /// Implements RAFT.RESTORE, which uploads an RDB file in pieces and then switches to its data.
    /// <para>BEGIN [REPLACE]: replies with the restore's id. REPLACE allows existing keys to be deleted.</para>
    /// <para>PIECE id offset bytes: adds a piece of the file. Replies 1 if the sender should slow down, otherwise
    /// 0.</para>
    /// <para>CHECK id: waits until the file is loaded.</para>
    /// <para>END id [KEEPUSERS]: switches to the new data, and replies with the number of keys.</para>
    /// <para>ABORT: cancels the restore.</para>
    /// </summary>
    private static void Restore(CommandContext context, CommandArgs args)
    {
        RestoreState restoring = RestoreState.Of(context);
        bool replaces = args.Count == 3 && args.Is(2, "replace"u8);
        if (args.Is(1, "begin"u8) && (args.Count == 2 || replaces))
        {
            if (restoring.RefusalOfBegin(replaces) is { } refusal)
                context.Reply.Error(refusal);
            else
                BeginRestore(context, restoring);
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

    private static void BeginRestore(CommandContext context, RestoreState restoring)
    {
        long id = restoring.Begin();
        context.Reply.Integer(id);
    }

    /// <summary>Runs PIECE, CHECK or END, the subcommands that name a restore by its id.</summary>
    private static void ContinueRestore(CommandContext context, CommandArgs args, RestoreState restoring, long id)
    {
        bool keepsUsers = args.Count == 4 && args.Is(3, "keepusers"u8) && context.Version >= GroupVersion.KeptUsers;
        if (args.Count == 5 && args.Is(1, "piece"u8))
        {
            if (context.TryInteger(args[3], out long offset))
            {
                string? refusal = restoring.Add(id, offset, args[4]);
                Reply(context, refusal, restoring.IsLoaderLagging ? 1 : 0);
            }
        }
        else if (args.Count == 3 && args.Is(1, "check"u8))
        {
            Reply(context, restoring.WaitUntilLoaded(id), value: 0);
        }
        else if ((args.Count == 3 || keepsUsers) && args.Is(1, "end"u8))
        {
            string? refusal = restoring.End(id, keepsUsers);
            Reply(context, refusal, context.Databases.Count); // the keys of all databases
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
