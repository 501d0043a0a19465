using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Server management: https://redis.io/docs/latest/commands/?group=server</summary>
internal static class ServerCommands
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("time", 1, CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale, AclCategories.None,
            Time) { AllowsPipelining = true },
        new LocalCommand("info", -1, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Dangerous, Info)
        {
            InScript = (services, args, reply) =>
                WriteText(services.Info.Write(SectionsIn(args), services.Host.IsFollower), reply),
        },
        new LocalCommand("role", 1,
            CommandFlags.Fast | CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale,
            AclCategories.Admin | AclCategories.Dangerous, Role),
        LocalCommand.ClientIndependent(
            "lolwut", -1, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.None, Lolwut),
        new LocalCommand("shutdown", -1, Admin | CommandFlags.NoMulti | CommandFlags.AllowBusy, AclCategories.None,
            Shutdown),
    ];

    private static void Time(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        long microseconds = (Platform.UtcNow - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        reply.ArrayHeader(2);
        reply.BulkInteger(microseconds / 1_000_000);
        reply.BulkInteger(microseconds % 1_000_000);
    }

    /// <summary>LOLWUT, with only the version line.</summary>
    private static void Lolwut(ClientServices services, CommandArgs args, RespWriter reply)
    {
        string line = $"Redis ver. {RedisVersion.ForClients(services.Host.GroupVersion)}\n";
        if (args.Count > 2 && args.Is(1, "version"u8) && !Numbers.TryParseInteger(args[2], out _))
            reply.Error(Errors.NotInteger);
        else
            WriteText(line, reply);
    }

    private static void Info(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        HashSet<string> sections = SectionsIn(args);
        ClientSession session = client.Session;
        session.OnInfo(sections);
        // Client libraries read a node's role from INFO replication, and send no writes to a replica. To receive their
        // writes, a follower may present itself as a master. The role that INFO replication reports is recorded, so
        // that the client can be disconnected if that role becomes wrong.
        ReportedRole role = client.Services.Role;
        bool isFollower = sections.Contains("replication")
            ? role.Report(session, RoleQuery.Routing) : role.IsFollower(session, RoleQuery.Topology);
        WriteText(client.Services.Info.Write(sections, isFollower, session.ModulePort), reply);
    }

    private static HashSet<string> SectionsIn(CommandArgs args)
    {
        HashSet<string> sections = new(StringComparer.OrdinalIgnoreCase);
        for (int i = 1; i < args.Count; i++)
            sections.Add(Encoding.Latin1.GetString(args[i]));
        return sections;
    }

    private static void WriteText(string info, RespWriter reply) =>
        reply.VerbatimString("txt"u8, ByteText.Encode(info));

    /// <summary>
    /// SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [ABORT]. Every acknowledged write is in the log, so SAVE only speeds up the
    /// next start. NOW skips the leadership transfer. Returns true if the reply has been written.
    /// </summary>
    private static bool Shutdown(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool saves = false, skipsSave = false, isNow = false, isForced = false, aborts = false;
        for (int i = 1; i < args.Count; i++)
        {
            saves |= args.Is(i, "save"u8);
            skipsSave |= args.Is(i, "nosave"u8);
            isNow |= args.Is(i, "now"u8);
            isForced |= args.Is(i, "force"u8);
            aborts |= args.Is(i, "abort"u8);
            if (!(args.Is(i, "save"u8) || args.Is(i, "nosave"u8) || args.Is(i, "now"u8) || args.Is(i, "force"u8)
                || args.Is(i, "abort"u8)))
            {
                reply.Error(Errors.Syntax);
                return true;
            }
        }

        if ((saves && skipsSave) || (aborts && (saves || skipsSave || isNow || isForced)))
        {
            reply.Error(Errors.Syntax);
            return true;
        }

        if (aborts)
        {
            reply.Error("ERR No shutdown in progress."u8);
            return true;
        }

        if (!skipsSave && client.Services.Scripts.Monitor.BusyError is { } busy)
        {
            reply.Raw(busy);
            return true;
        }

        _ = ShutdownAsync(client, saves, isNow, isForced);
        return false; // on success the connection closes without a reply
    }

    /// <summary>
    /// Takes a snapshot if SAVE was given, and then shuts down. If the snapshot fails (TakeAsync returns a reason),
    /// replies with an error instead, unless FORCE was given.
    /// </summary>
    private static async Task ShutdownAsync(ClientConnection client, bool saves, bool isNow, bool isForced)
    {
        ClientServices services = client.Services;
        if (saves && services.Host.Consensus.IsStarted
            && await services.Host.Snapshots.TakeAsync(keepsTail: true, waits: true).ConfigureAwait(false) is not null
            && !isForced)
        {
            services.Host.ApplyLoop.Complete(client.Requests,
                reply => reply.Error("ERR Errors trying to SHUTDOWN. Check logs."u8));
            return;
        }

        services.RequestShutdown(isNow);
    }

    private static void Role(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        ClientServices services = client.Services;
        // A module's port, such as Sentinel's, reports its own role.
        if (client.Session.ModulePort is { } port)
            port.WriteRole(reply);
        else
            ReplicationInfo.WriteRole(reply, services, services.Role.Report(client.Session, RoleQuery.Topology));
    }
}
