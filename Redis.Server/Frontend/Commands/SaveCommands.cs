namespace Redis.Server.Frontend;

/// <summary>
/// Redis's commands that write the data to disk. Every write is in the log before it is answered, so here they take a
/// snapshot of this node, as Raft does by itself: it is an RDB file, and lets the log behind it go.
/// </summary>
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
        LocalCommand.OfNode("lastsave", 1, CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale,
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
        RaftHost host = client.Services.Host;
        string? failure = await host.Snapshots.TakeAsync(keepsTail: true).ConfigureAwait(false);
        host.Application.Complete(client.Requests, reply =>
        {
            if (failure is null)
                reply.Ok();
            else
                reply.Error($"ERR {failure}");
        });
    }

    private static void BackgroundSave(ClientConnection client, CommandArgs args, RespWriter reply,
        ReadOnlySpan<byte> done)
    {
        if (args.Count > 2 || (args.Count == 2 && !args.Is(1, "schedule"u8)))
        {
            reply.Error(Errors.Syntax);
        }
        else if (IsReady(client, reply))
        {
            _ = client.Services.Host.Snapshots.TakeAsync(keepsTail: true);
            reply.SimpleString(done);
        }
    }

    /// <summary>BGREWRITEAOF: behind a snapshot that is being taken, the log gets another.</summary>
    private static void RewriteLog(ClientConnection client, RespWriter reply, bool isInTransaction)
    {
        RaftHost host = client.Services.Host;
        if (!host.Consensus.IsStarted)
        {
            reply.Raw(host.Admission.Refusal(null)!);
            return;
        }

        bool waits = host.Snapshots.IsInProgress;
        _ = host.Snapshots.TakeAsync(keepsTail: true, waits);
        reply.SimpleString(waits || isInTransaction
            ? "Background append only file rewriting scheduled"u8
            : "Background append only file rewriting started"u8);
    }

    /// <summary>Whether a snapshot can be taken now; false after an error reply.</summary>
    private static bool IsReady(ClientConnection client, RespWriter reply)
    {
        RaftHost host = client.Services.Host;
        if (!host.Consensus.IsStarted)
            reply.Raw(host.Admission.Refusal(null)!);
        else if (host.Snapshots.IsInProgress)
            reply.Error("ERR Background save already in progress"u8);
        else
            return true;

        return false;
    }
}
