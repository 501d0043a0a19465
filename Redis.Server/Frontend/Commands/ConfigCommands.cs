using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Eviction;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.ConfigCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>CONFIG. It concerns this node only, except for the options with <see cref="OptionFlags.Group"/>.</summary>
internal sealed class ConfigCommands(ServerOptions options, CommandContext context, IGroupView group,
    INodeControl control, UserDirectory users, ClientRegistry clients, CommandMeter meter, NodeStatus nodeStatus,
    TimeAboveLimit aboveLimit)
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    private const string RequirePass = "requirepass";

    private const string OnlyOneNode = "through the proxy it would change only one node. "
        + "Use ACL SETUSER default resetpass >PASSWORD";

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("config", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("get", -3, Admin, AclCategories.None, self => self.Get)
            {
                AllowsPipelining = true,
                Role = LocalRole.GetOptions,
                NeedsReplayedLogIf = self => args => PatternsIn(args).Exists(self.NeedsReplayedLog),
            },
            new Local("set", -4, Admin, AclCategories.None,
                self => (client, args, reply) => self.Set(client, args, reply, mayWait: true))
            {
                InTransaction = self => (client, args, reply) => self.Set(client, args, reply, mayWait: false),
                NeedsReplayedLogIf = self => self.BeginsChangeStream,
            },
            new Local("rewrite", 2, Admin, AclCategories.None,
                self => (client, _, reply) => self.Rewrite(client, reply, mayWait: true))
            {
                InTransaction = self => (client, _, reply) => self.Rewrite(client, reply, mayWait: false),
                WaitsAtFollowers = true,
            },
            new Local("resetstat", 2, Admin, AclCategories.None, self => self.ResetStatistics),
            HelpSubcommand.Create("CONFIG"),
        ]),
    ];

    // A node in place of Redis takes its options from its configuration, and shows them while it loads.
    private bool HasOptionsInLog => !options.Raft.FormsAlone || group.Members.LeaderFirst.Count > 1;

    /// <summary>A pattern that also matches the node's own options is answered without the group's.</summary>
    public bool NeedsReplayedLog(string pattern) => options.Table.MatchesOnlyGroupOptions(pattern) && HasOptionsInLog;

    public List<(string Name, string Value)> Find(ClientConnection client, List<string> patterns)
    {
        List<(string Name, string Value)> found = options.Table.Get(patterns, MaySeeSecrets(client.Info));

        // Several groups may share the nodes' password, and it is often set long before clients get one.
        if (client.Info.User.Rights.NeedsNoPassword && options.Raft.ClusterPassword.Length > 0)
            found.RemoveAll(one => options.Table.Find(one.Name)!.Name == "raft.cluster-password");

        if (group.IsReplayingLog && HasOptionsInLog)
            found.RemoveAll(one => options.Table.Find(one.Name)!.Has(OptionFlags.Group));

        return found;
    }

    /// <summary>
    /// Passwords are shown only to users who may run CONFIG SET, and whom the log cannot have locked out. A node that
    /// replays its log may admit clients only because it has yet to apply the first password.
    /// </summary>
    private bool MaySeeSecrets(ClientInfo client)
    {
        bool mayBeLockedOut = client.Logins.IsInDoubt || (group.IsReplayingLog && users.AllowsAnonymous);
        return users.MaySetOptions(client.User) && !(mayBeLockedOut && users.AreReplicated(nodeStatus));
    }

    private static List<string> PatternsIn(CommandArgs args)
    {
        List<string> patterns = [];
        for (int i = 2; i < args.Count; i++)
            patterns.Add(ByteText.Decode(args[i]));

        return patterns;
    }

    private static List<(string Name, string Value)> PairsIn(CommandArgs args)
    {
        List<(string Name, string Value)> pairs = [];
        for (int i = 2; i + 1 < args.Count; i += 2)
            pairs.Add((ByteText.Decode(args[i]), ByteText.Decode(args[i + 1])));

        return pairs;
    }

    private bool BeginsChangeStream(CommandArgs args) =>
        PairsIn(args).Exists(pair => options.Data.ChangeStream.IsNewKey(pair.Name, pair.Value));

    private void Get(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        List<(string Name, string Value)> found = Find(client, PatternsIn(args));
        reply.MapHeader(found.Count);
        foreach ((string name, string value) in found)
        {
            reply.BulkString(name);
            reply.BulkString(value);
        }
    }

    private LocalResult Set(ClientConnection client, CommandArgs args, RespWriter reply, bool mayWait) =>
        args.Count % 2 == 0 ? Set(client, PairsIn(args), reply, mayWait) : reply.Fail(Errors.Syntax);

    public LocalResult Set(
        ClientConnection client, List<(string Name, string Value)> pairs, RespWriter reply, bool mayWait)
    {
        if (client.Lifecycle.IsBehindProxy && pairs.Exists(pair => options.Table.Find(pair.Name)?.Name == RequirePass))
            return reply.Fail(OptionTable.Failed(RequirePass, OnlyOneNode));

        // These refusals depend on the group's state, so they are checked before any value is stored.
        string? refusal = pairs.Select(pair => options.Data.ChangeStream.RefusalOf(pair.Name, pair.Value, context)
                ?? ConfiguredUsers.CheckRemoval(users, pair.Name, pair.Value))
            .FirstOrDefault(error => error is not null);
        if (refusal is not null)
            return reply.Fail(ByteText.Encode(refusal));

        refusal = options.Table.Set(pairs, client.IsAllowedBy(options.Security.ProtectedConfigs));
        if (refusal is not null)
            return reply.Fail(ByteText.Encode(refusal));

        List<Option> changed = pairs.ConvertAll(pair => options.Table.Find(pair.Name)!);
        options.Configured?.OnSet(changed);
        return Share(client, reply, changed, mayWait);
    }

    private LocalResult Rewrite(ClientConnection client, RespWriter reply, bool mayWait)
    {
        string? refusal = ConfiguredUsers.Rewrite(users, options, mayBeStale: group.IsReplayingLog);
        if (refusal is not null)
            return reply.Fail(ByteText.Encode(refusal));

        // No option has changed, but the saved values are replicated too.
        if (control.SaveUsers() is not { } saving || !mayWait)
            return Share(client, reply, [], mayWait);

        bool isProposed = control.ShareOptions([], isAwaited: true, _ => client.ReplyWhenDone(saving));
        return isProposed ? LocalResult.Deferred : client.ReplyWhenDone(saving);
    }

    /// <summary>
    /// Replicates the changed options that are group-wide, and replies when that attempt has ended. It replies at once
    /// if none is made, or if it may not wait, as inside EXEC. A value that the group has not committed stays in
    /// force at this node, because a repair may need it, but the reply is an error.
    /// </summary>
    private LocalResult Share(ClientConnection client, RespWriter reply, List<Option> changed, bool mayWait)
    {
        List<(string Name, string Value)> values = changed.ConvertAll(option => (option.Name, option.FullText));
        mayWait &= nodeStatus.Held is null; // a held node is stuck at an entry, so the wait would not end
        bool isProposed = control.ShareOptions(changed, isAwaited: mayWait, isCommitted =>
        {
            // After the commit, another client's CONFIG SET may have made the same value uncommitted again.
            if (mayWait)
                client.Complete(later => WriteOutcome(later, isCommitted ? [] : values));
        });
        if (isProposed && mayWait)
            return LocalResult.Deferred;

        if (isProposed && nodeStatus.Held is null && !group.Is(NodeCondition.CannotCommit))
            reply.Ok();
        else
            WriteOutcome(reply, values);

        return LocalResult.Replied;
    }

    private void WriteOutcome(RespWriter reply, List<(string Name, string Value)> values)
    {
        if (values.Find(one => control.IsUncommitted(one.Name, one.Value)).Name is { } name)
        {
            reply.Error($"ERR '{name}' is set at this node, but no majority has confirmed it, so the group may "
                + "forget it. Set it again once there is a leader");
        }
        else
        {
            reply.Ok();
        }
    }

    private void ResetStatistics(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        meter.Statistics.Reset();
        meter.SlowLog.Statistics = default;
        clients.ResetStatistics();
        context.Databases.ResetStatistics();
        aboveLimit.Reset();
        users.Log.ResetCounts();
        reply.Ok();
    }
}
