namespace Redis.Server.Frontend;

/// <summary>
/// SAVE, BGSAVE and related commands. Every write is already durable in the log, so these commands only take a Raft
/// snapshot on this node. The snapshot is an RDB file, and allows the log to be compacted.
/// </summary>
/// <remarks>
/// A handler returns true if it has written its reply, and false if the reply follows later. With <c>keepsTail</c>,
/// compaction keeps the newest entries for followers that lag a little.
/// </remarks>
internal static class SaveCommands
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoAsyncLoading;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("save", 1, Flags | CommandFlags.NoMulti, AclCategories.None, Save),
        new LocalCommand("bgsave", -1, Flags, AclCategories.None, (client, args, reply) =>
            BackgroundSave(client, args, reply, "Background saving started"u8))
        {
            InTransaction = (client, args, reply) =>
            {
                BackgroundSave(client, args, reply, "Background saving scheduled"u8); // Redis does not fork inside EXEC
                return true;
            },
        },
        new LocalCommand("bgrewriteaof", 1, Flags, AclCategories.None, (client, _, reply) =>
            RewriteLog(client, reply, isInTransaction: false))
        {
            InTransaction = (client, _, reply) =>
            {
                RewriteLog(client, reply, isInTransaction: true);
                return true;
            },
        },
        LocalCommand.ClientIndependent("lastsave", 1, CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale,
            AclCategories.Admin | AclCategories.Dangerous,
            (services, _, reply) => reply.Integer(services.Host.Snapshots.LastTakenAt.ToUnixTimeSeconds())),
    ];

    private static bool Save(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!IsReady(client, reply))
            return true;

        _ = SaveAsync(client);
        return false;
    }

    private static async Task SaveAsync(ClientConnection client)
    {
        IServerHost host = client.Services.Host;
        string? failure = await host.Snapshots.TakeAsync(keepsTail: true).ConfigureAwait(false);
        host.ApplyLoop.Complete(client.Requests, reply =>
        {
            if (failure is null)
                reply.Ok();
            else
                reply.Error($"ERR {failure}");
        });
    }

    private static void BackgroundSave(ClientConnection client, CommandArgs args, RespWriter reply,
        ReadOnlySpan<byte> successReply)
    {
        if (args.Count > 2 || (args.Count == 2 && !args.Is(1, "schedule"u8)))
        {
            reply.Error(Errors.Syntax);
        }
        else if (IsReady(client, reply))
        {
            _ = client.Services.Host.Snapshots.TakeAsync(keepsTail: true);
            reply.SimpleString(successReply);
        }
    }

    /// <summary>BGREWRITEAOF: takes a snapshot, after the one in progress if there is one.</summary>
    private static void RewriteLog(ClientConnection client, RespWriter reply, bool isInTransaction)
    {
        IServerHost host = client.Services.Host;
        if (!host.Consensus.IsStarted)
        {
            // Raft is not running on this node yet. Reply with the error that a data command would get.
            reply.Raw(host.Admission.Refusal(null)!);
            return;
        }

        bool mustWait = host.Snapshots.IsInProgress;
        _ = host.Snapshots.TakeAsync(keepsTail: true, mustWait);
        reply.SimpleString(mustWait || isInTransaction
            ? "Background append only file rewriting scheduled"u8
            : "Background append only file rewriting started"u8);
    }

    /// <summary>Whether a snapshot can be taken now. If not, writes the error reply.</summary>
    private static bool IsReady(ClientConnection client, RespWriter reply)
    {
        IServerHost host = client.Services.Host;
        if (!host.Consensus.IsStarted)
            reply.Raw(host.Admission.Refusal(null)!);
        else if (host.Snapshots.IsInProgress)
            reply.Error("ERR Background save already in progress"u8);
        else
            return true;

        return false;
    }
}
