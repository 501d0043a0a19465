namespace Redis.Server.Frontend;

/// <summary>CONFIG. It concerns this node only, except for the options with <see cref="OptionFlags.Group"/>.</summary>
internal static class ConfigCommands
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("config", -2, CommandFlags.None, AclCategories.None,
        [
            new LocalCommand("get", -3, Admin, AclCategories.None,
                static (client, args, reply) => Get(client, args, reply, mayWait: true))
            { InTransaction = static (client, args, reply) => Get(client, args, reply, mayWait: false) },
            new LocalCommand("set", -4, Admin, AclCategories.None,
                static (client, args, reply) => Set(client, args, reply, mayWait: true))
            { InTransaction = static (client, args, reply) => Set(client, args, reply, mayWait: false) },
            new LocalCommand("rewrite", 2, Admin, AclCategories.None, Rewrite),
            new LocalCommand("resetstat", 2, Admin, AclCategories.None, ResetStatistics),
            HelpSubcommand.Create("CONFIG"),
        ]),
    ];

    private static bool Get(ClientConnection client, CommandArgs args, RespWriter reply, bool mayWait)
    {
        List<string> patterns = [];
        for (int i = 2; i < args.Count; i++)
            patterns.Add(ByteText.Decode(args[i]));

        // A follower may not have applied a CONFIG SET that another node has acknowledged.
        (IServerHost host, OptionTable table) = (client.Services.Host, client.Services.Options.Table);
        if (mayWait && host is { IsFollower: true, Admission.State: NodeState.Up }
            && table.Get(patterns).Exists(found => table.Find(found.Name)!.Has(OptionFlags.Group))
            && host.Consensus.ReadBarrier(
                _ => host.ApplyLoop.Complete(client.Requests, later => WriteValues(client, patterns, later))))
        {
            return false;
        }

        WriteValues(client, patterns, reply);
        return true;
    }

    private static void WriteValues(ClientConnection client, List<string> patterns, RespWriter reply)
    {
        // Passwords are shown only to users who may run CONFIG SET.
        List<(string Name, string Value)> found = client.Services.Options.Table.Get(patterns,
            client.Services.Users.MaySetOptions(client.Session.User));
        reply.MapHeader(found.Count);
        foreach ((string name, string value) in found)
        {
            reply.BulkString(name);
            reply.BulkString(value);
        }
    }

    private static bool Set(ClientConnection client, CommandArgs args, RespWriter reply, bool mayWait)
    {
        if (args.Count % 2 != 0)
        {
            reply.Error(Errors.Syntax);
            return true;
        }

        List<(string Name, string Value)> pairs = [];
        for (int i = 2; i < args.Count; i += 2)
            pairs.Add((ByteText.Decode(args[i]), ByteText.Decode(args[i + 1])));

        ServerOptions options = client.Services.Options;
        if (options.Table.Set(pairs, client.IsAllowedBy(options.Security.ProtectedConfigs)) is { } refusal)
        {
            reply.Error(ByteText.Encode(refusal));
            return true;
        }

        IServerHost host = client.Services.Host;
        bool isProposed = host.ShareOptions(pairs.Select(pair => options.Table.Find(pair.Name)!), () =>
        {
            if (mayWait)
                host.ApplyLoop.Complete(client.Requests, static later => later.Ok());
        });
        if (isProposed && mayWait)
            return false;

        reply.Ok();
        return true;
    }

    private static void Rewrite(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (ConfigRewrite.Write(client.Services.Options,
            ConfiguredUsers.Lines(client.Services.Users, client.Services.Options.Security)) is { } refusal)
        {
            reply.Error(ByteText.Encode(refusal));
        }
        else
        {
            reply.Ok();
        }
    }

    private static void ResetStatistics(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        ClientServices services = client.Services;
        services.Meter.Statistics.Reset();
        services.Meter.SlowLog.Statistics = default;
        services.Clients.ResetStatistics();
        services.Databases.ResetStatistics();
        services.AclLog.ResetCounts();
        reply.Ok();
    }
}
