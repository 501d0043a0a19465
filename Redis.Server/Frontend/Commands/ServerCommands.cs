using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Info;
using Redis.Server.Frontend.Requests;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.ServerCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>Server management: https://redis.io/docs/latest/commands/?group=server</summary>
internal sealed class ServerCommands(Scripts scripts, IGroupView group, INodeControl control, ReportedRole role,
    ServerInfo infoText, ReplicationInfo replicationInfo, NodeClock clock, Action<bool, bool> requestShutdown)
{
    private const CommandFlags Always =
        CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier;
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new Local("time", 1, Always, AclCategories.None,
            self => self.Time) { AllowsPipelining = true, Role = LocalRole.Time },
        new Local("info", -1, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Dangerous, self => self.Info)
        {
            AllowsPipelining = true,
            InScript = self => self.InfoForScript,
            // Only INFO keyspace waits until this node, even as a follower, has applied all acknowledged writes.
            // Monitoring tools send a plain INFO, which must not wait, because they need it most when commits stall.
            NeedsAllWritesIf = static args => HasArgument(args, "keyspace"u8),
            WaitsAtFollowers = true,
            NeedsReplayedLogIf = self => self.CountsKeysAfterLoading,
            // Redis has no such section. It shows no data, and status needs it to name the script.
            RunsWhileBusyIf = static args => args.Count == 2 && args.Is(1, "raft"u8),
        },
        new Local("role", 1, Always | CommandFlags.NoScript, AclCategories.Admin | AclCategories.Dangerous,
            self => self.Role) { AllowsPipelining = true },
        new Local("lolwut", -1, CommandFlags.ReadOnly | CommandFlags.Fast | CommandFlags.NoBarrier,
            AclCategories.None, self => self.Lolwut) { AllowsPipelining = true },
        new Local("shutdown", -1, Admin | CommandFlags.NoMulti | CommandFlags.AllowBusy, AclCategories.None,
            self => self.Shutdown)
        { NeedsAllWritesIf = static args => HasArgument(args, "save"u8), WaitsAtFollowers = true },
    ];

    private static bool HasArgument(CommandArgs args, ReadOnlySpan<byte> word)
    {
        for (int i = 1; i < args.Count; i++)
        {
            if (args.Is(i, word))
                return true;
        }

        return false;
    }

    // While the snapshot loads, INFO shows its progress as in Redis.
    private bool CountsKeysAfterLoading(CommandArgs args) => HasArgument(args, "keyspace"u8) && group.IsStarted;

    private void Time(ClientConnection client, CommandArgs args, RespWriter reply) =>
        KeylessCommands.WriteTime(reply, clock.Next());

    /// <summary>LOLWUT, with only the version line.</summary>
    private void Lolwut(CommandArgs args, RespWriter reply)
    {
        string line = $"Redis ver. {group.ReportedRedisVersion}\n";
        if (args.Count > 2 && args.Is(1, "version"u8) && !Numbers.TryParseInteger(args[2], out _))
            reply.Error(Errors.NotInteger);
        else
            WriteText(line, reply);
    }

    private void Info(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        HashSet<string> sections = SectionsIn(args);
        ClientInfo info = client.Info;

        // The sequence of a client's INFO calls can identify it as StackExchange.Redis, which affects the role below.
        info.OnInfo(sections);

        // Client libraries read INFO replication (a Routing query), and send no writes to a replica. So a follower that
        // forwards writes may call itself a master. That answer is recorded, so that the client can be disconnected if
        // it becomes wrong. Any other INFO counts as monitoring (a Topology query), and its answer is not recorded.
        bool isFollower = sections.Contains("replication")
            ? role.RecordWhetherFollower(client, RoleQuery.Routing)
            : role.AppearsAsFollower(client, RoleQuery.Topology);
        WriteText(infoText.Write(sections, isFollower, info, client.Lifecycle.IsBehindProxy), reply);
    }

    private void InfoForScript(CommandArgs args, RespWriter reply) =>
        WriteText(infoText.Write(SectionsIn(args), group.IsFollower), reply);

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
    /// next start. A node in place of a Redis saves unless NOSAVE is given. NOW skips the leadership transfer.
    /// </summary>
    private LocalResult Shutdown(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool saves = false, skipsSave = false, isNow = false, isForced = false, aborts = false;
        for (int i = 1; i < args.Count; i++)
        {
            if (args.Is(i, "save"u8))
                saves = true;
            else if (args.Is(i, "nosave"u8))
                skipsSave = true;
            else if (args.Is(i, "now"u8))
                isNow = true;
            else if (args.Is(i, "force"u8))
                isForced = true;
            else if (args.Is(i, "abort"u8))
                aborts = true;
            else
                return reply.Fail(Errors.Syntax);
        }

        bool hasStopOption = saves || skipsSave || isNow || isForced;
        if ((saves && skipsSave) || (aborts && hasStopOption))
            return reply.Fail(Errors.Syntax);

        if (aborts)
            return reply.Fail("ERR No shutdown in progress."u8);

        if (!skipsSave && scripts.Monitor.BusyError is { } busy)
            return reply.Refuse(busy);

        _ = ShutdownAsync(client, saves, skipsSave, isNow, isForced);
        return LocalResult.Deferred; // on success the connection closes without a reply
    }

    /// <summary>
    /// Takes a snapshot if SAVE was given, and then shuts down. If the snapshot fails (TakeAsync returns a reason),
    /// replies with an error instead, unless FORCE was given.
    /// </summary>
    private async Task ShutdownAsync(ClientConnection client, bool saves, bool skipsSave, bool isNow, bool isForced)
    {
        if (saves && group.IsStarted)
        {
            // Keep the end of the log for lagging followers. If a snapshot is in progress, wait instead of failing.
            string? failure = await control.Snapshots.TakeAsync(keepsTail: true, waits: true).ConfigureAwait(false);
            if (failure is not null && !isForced)
            {
                client.Complete(reply => reply.Error("ERR Errors trying to SHUTDOWN. Check logs."u8));
                return;
            }
        }

        requestShutdown(isNow, skipsSave);
    }

    private void Role(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // A module's port, such as Sentinel's, reports its own role.
        if (client.Info.ModulePort is { } port)
            port.WriteRole(reply);
        else
            replicationInfo.WriteRole(reply, IsFollower(), client.Lifecycle.IsBehindProxy);

        bool IsFollower() => role.RecordWhetherFollower(client, RoleQuery.Topology);
    }
}
