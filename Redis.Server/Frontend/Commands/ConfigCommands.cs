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
internal sealed class ConfigCommands(ServerOptions options, CommandContext context, INodeControl control,
    UserDirectory users, ClientRegistry clients, CommandMeter meter, NodeStatus nodeStatus, TimeAboveLimit aboveLimit)
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("config", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("get", -3, Admin, AclCategories.None, self => self.Get) { Role = LocalRole.GetOptions },
            new Local("set", -4, Admin, AclCategories.None,
                self => (client, args, reply) => self.Set(client, args, reply, mayWait: true))
            { InTransaction = self => (client, args, reply) => self.Set(client, args, reply, mayWait: false) },
            new Local("rewrite", 2, Admin, AclCategories.None,
                self => (client, _, reply) => self.Rewrite(client, reply, mayWait: true))
            { InTransaction = self => (client, _, reply) => self.Rewrite(client, reply, mayWait: false) },
            new Local("resetstat", 2, Admin, AclCategories.None, self => self.ResetStatistics),
            HelpSubcommand.Create("CONFIG"),
        ]),
    ];

    private void Get(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        List<string> patterns = [];
        for (int i = 2; i < args.Count; i++)
            patterns.Add(ByteText.Decode(args[i]));

        // Passwords are shown only to users who may run CONFIG SET.
        List<(string Name, string Value)> found = options.Table.Get(patterns, users.MaySetOptions(client.Session.User));
        reply.MapHeader(found.Count);
        foreach ((string name, string value) in found)
        {
            reply.BulkString(name);
            reply.BulkString(value);
        }
    }

    private LocalResult Set(ClientConnection client, CommandArgs args, RespWriter reply, bool mayWait)
    {
        if (args.Count % 2 != 0)
            return reply.Fail(Errors.Syntax);

        List<(string Name, string Value)> pairs = [];
        for (int i = 2; i < args.Count; i += 2)
            pairs.Add((ByteText.Decode(args[i]), ByteText.Decode(args[i + 1])));

        // Whether change-stream may be set depends on the group's state, so it is checked before any value is stored.
        string? refusal = pairs.Select(pair => options.Data.ChangeStream.RefusalOf(pair.Name, pair.Value, context))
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
        string? refusal = ConfigRewrite.Write(options, ConfiguredUsers.Lines(users, options.Security));
        if (refusal is not null)
            return reply.Fail(ByteText.Encode(refusal));

        return Share(client, reply, [], mayWait); // no option has changed, but the saved values are replicated too
    }

    /// <summary>
    /// Replicates the changed options that are group-wide, and replies OK when that proposal has ended. It replies at
    /// once if nothing is proposed, or if it may not wait, as inside EXEC.
    /// </summary>
    private LocalResult Share(ClientConnection client, RespWriter reply, List<Option> changed, bool mayWait)
    {
        mayWait &= nodeStatus.Held is null; // a held node is stuck at an entry, so the wait would not end
        bool isProposed = control.ShareOptions(changed, () =>
        {
            if (mayWait)
                client.Complete(static later => later.Ok());
        });
        if (isProposed && mayWait)
            return LocalResult.Deferred;

        reply.Ok();
        return LocalResult.Replied;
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
