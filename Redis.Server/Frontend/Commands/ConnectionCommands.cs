using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.ConnectionCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>Connection management: https://redis.io/docs/latest/commands/?group=connection</summary>
internal sealed class ConnectionCommands(ServerOptions options, CommandContext context, Scripts scripts,
    IGroupView group, ServerApplyLoop applyLoop, UserDirectory users, Authenticator logins, ModuleHooks hooks,
    ReportedRole role, SubscriptionBarrier barrier)
{
    // These are Redis's flags, except NoBarrier: the command need not wait until this node has all acknowledged writes.
    private const CommandFlags Always = CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale
        | CommandFlags.NoBarrier;
    private const CommandFlags NoAuth = Always | CommandFlags.NoScript | CommandFlags.NoAuth | CommandFlags.AllowBusy;
    private const string WrongPassword =
        ProxyProtocol.WrongPassword + " invalid username-password pair or user is disabled.";

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new Local("ping", -1, CommandFlags.Fast | CommandFlags.NoBarrier, AclCategories.Connection, _ => Ping)
        { AllowsPipelining = true, IsAllowedToSubscribers = true, Role = LocalRole.Ping },
        new Local("echo", 2, Always, AclCategories.Connection,
            _ => (_, args, reply) => reply.BulkString(args[1])) { AllowsPipelining = true },
        new Local("select", 2, Always, AclCategories.Connection, self => self.Select)
        {
            AllowsPipelining = true,
            OnArrival = self => self.SelectOnArrival,
            Handler = DatabaseCommands.Select, // for a SELECT that the engine runs, as in a script
            Traits = CommandTraits.SelectsDatabase,
        },
        new Local("auth", -2, NoAuth, AclCategories.Connection, self => self.Auth) { Role = LocalRole.Auth },
        new Local("hello", -1, NoAuth, AclCategories.Connection, self => self.Hello) { Role = LocalRole.Hello },
        new Local("reset", 1, NoAuth, AclCategories.Connection, self => self.Reset)
        {
            Role = LocalRole.Reset,
            IsAllowedToSubscribers = true,
            IsNeverQueued = true,
        },
        new Local("quit", -1, NoAuth, AclCategories.Connection, _ => Quit)
        {
            IsAllowedToSubscribers = true,
            IsNeverQueued = true,
        },
        PeerHandshake.Row,
    ];

    private static void Ping(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count > 2)
        {
            reply.Error("ERR wrong number of arguments for 'ping' command"u8);
        }
        else if (client.IsInSubscribedMode)
        {
            reply.ArrayHeader(2);
            reply.BulkString("pong"u8);
            reply.BulkString(args.Count == 2 ? args[1] : []);
        }
        else if (args.Count == 2)
        {
            reply.BulkString(args[1]);
        }
        else
        {
            reply.SimpleString("PONG"u8);
        }
    }

    private static void Quit(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        reply.Ok();
        client.End(ConnectionState.Closing);
    }

    private void Select(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!Numbers.TryParseInteger(args[1], out long number))
        {
            reply.Error(Errors.NotInteger);
        }
        else if (number is < int.MinValue or > int.MaxValue)
        {
            reply.Error(Errors.NotInt32);
        }
        else if (IsForbiddenBySharding(number))
        {
            reply.Error(Errors.NoSelectInCluster);
        }
        else if (!IsDatabase(number))
        {
            reply.Error(Errors.NoSuchDatabase);
        }
        else
        {
            client.Requests.Database = (int)number;
            reply.Ok();
        }
    }

    /// <summary>
    /// Applies SELECT on arrival, so that the requests pipelined after it use the new database. The handler reports an
    /// invalid number when the command runs.
    /// </summary>
    private void SelectOnArrival(ClientConnection client, CommandArgs args)
    {
        if (Numbers.TryParseInteger(args[1], out long number) && IsDatabase(number) && !IsForbiddenBySharding(number))
            client.NextDatabase = (int)number;
    }

    // There is a topology only in a sharded cluster, which like Redis Cluster has only database 0.
    private bool IsForbiddenBySharding(long database) => database > 0 && hooks.Topology is not null;

    /// <summary>
    /// Whether a database exists, by this node's count or the group's. A database beyond both exists if it holds keys,
    /// which replication from an upstream Redis can cause.
    /// </summary>
    private bool IsDatabase(long number) => number >= 0
        && (number < Math.Max(options.Data.Databases, context.Options.Databases)
            || context.Databases.HasKeysIn(number));

    private void Auth(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count > 3)
        {
            reply.Error(Errors.Syntax);
            return;
        }

        bool isPasswordUnwanted = args.Count == 2 && users.Default.Rights.NeedsNoPassword;
        if (isPasswordUnwanted && logins.MayLackUsers)
        {
            client.Info.HasEarlyLogin = true;
            reply.Error(LoginRefusal.UnknownYet);
            return;
        }

        if (isPasswordUnwanted)
        {
            reply.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"u8);
            return;
        }

        if (TryAuthenticate(client, args[0], args.Count == 3 ? args[1] : "default"u8, args[^1], reply))
            reply.Ok();
    }

    private bool TryAuthenticate(ClientConnection client, ReadOnlySpan<byte> command, ReadOnlySpan<byte> user,
        ReadOnlySpan<byte> password, RespWriter reply)
    {
        if (!logins.TryLogIn(client, user, password))
        {
            logins.RefusalLog.LogLogin(client.Info.Address, AclText.Decode(user));
            users.Log.Add(
                new AclLogEntry(AclReason.Auth, client.Transaction.IsOpen ? AclContext.Multi : AclContext.TopLevel,
                    AclText.Decode(command), AclText.Decode(user), ClientDescription.Describe(client)));

            // Clients give up at WRONGPASS. Nodes need it, because no leader is elected until they agree on a password.
            bool mayBeNode = options.PeerCredentials is { } own && user.SequenceEqual(ByteText.Encode(own.User));
            bool mayBecomeValid = (logins.MayLackUsers && !mayBeNode)
                || users.MayAcceptAfterStart(AclText.Decode(user), AclPassword.Hash(password));
            client.Info.HasEarlyLogin = mayBecomeValid;
            reply.Error(mayBecomeValid ? LoginRefusal.UnknownYet : WrongPassword);
            return false;
        }

        client.Info.HasEarlyLogin = false;
        return true;
    }

    private void Hello(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        int version = client.Requests.ProtocolVersion;
        if (args.Count > 1 && !TryParseProtocolVersion(args[1], reply, out version))
            return;
        if (!TryParseHelloOptions(args, reply, out int? userNameAt, out string? clientName))
            return;
        if (userNameAt is { } at && !TryAuthenticate(client, args[0], args[at], args[at + 1], reply))
            return;

        // A module's own port, such as Sentinel's, may allow HELLO without a login.
        if (client.Info.Logins.Refuses(LoginUse.Request) && client.Info.ModulePort?.IsPublic("hello") != true)
        {
            reply.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"u8);
            return;
        }

        client.Info.Name = clientName ?? client.Info.Name;
        client.Requests.ProtocolVersion = version;
        WriteHelloReply(client, version, reply);
    }

    private static bool TryParseProtocolVersion(ReadOnlySpan<byte> text, RespWriter reply, out int version)
    {
        version = 0;
        if (!Numbers.TryParseInteger(text, out long wanted))
        {
            reply.Error("ERR Protocol version is not an integer or out of range"u8);
            return false;
        }

        if (wanted is < 2 or > 3)
        {
            reply.Error("NOPROTO unsupported protocol version"u8);
            return false;
        }

        version = (int)wanted;
        return true;
    }

    /// <summary>Parses AUTH and SETNAME. If an option is repeated, the last wins.</summary>
    private static bool TryParseHelloOptions(
        CommandArgs args, RespWriter reply, out int? userNameAt, out string? clientName)
    {
        userNameAt = null;
        clientName = null;
        for (int i = 2; i < args.Count; i++)
        {
            int more = args.Count - 1 - i;
            if (args.Is(i, "auth"u8) && more >= 2)
            {
                userNameAt = i + 1;
                i += 2;
            }
            else if (args.Is(i, "setname"u8) && more >= 1)
            {
                string name = Encoding.Latin1.GetString(args[++i]);
                if (!ClientCommands.IsValidName(name))
                {
                    reply.Error("ERR Client names cannot contain spaces, newlines or special characters."u8);
                    return false;
                }

                clientName = name;
            }
            else
            {
                reply.Error("ERR Syntax error in HELLO option '"u8, args[i], "'"u8);
                return false;
            }
        }

        return true;
    }

    private void WriteHelloReply(ClientConnection client, int version, RespWriter reply)
    {
        reply.Version = version;

        // On a module's own port, such as Sentinel's, the reply has that module's mode and no role.
        IModulePort? port = client.Info.ModulePort;
        string zone = options.AvailabilityZone;
        int fields = port is null ? 7 : 6;
        reply.MapHeader(zone.Length > 0 ? fields + 1 : fields);
        reply.BulkString("server"u8);
        reply.BulkString("redis"u8);
        reply.BulkString("version"u8);
        reply.BulkString(group.ReportedRedisVersion);
        reply.BulkString("proto"u8);
        reply.Integer(version);
        reply.BulkString("id"u8);
        reply.Integer(client.Info.Id);
        reply.BulkString("mode"u8);
        reply.BulkString(port?.Mode ?? (client.Lifecycle.IsBehindProxy ? "standalone" : hooks.Mode));
        if (port is null)
        {
            reply.BulkString("role"u8);

            bool isReplica = role.AppearsAsFollower(client, RoleQuery.Routing)
                || context.State.IsReplica;
            reply.BulkString(isReplica ? "replica"u8 : "master"u8);
        }

        reply.BulkString("modules"u8);
        reply.EmptyArray();
        if (zone.Length > 0)
        {
            reply.BulkString("availability_zone"u8);
            reply.BulkString(ByteText.Encode(zone));
        }
    }

    /// <summary>
    /// Handles RESET. The numbers of subscribers are replicated, so a subscriber's RESET waits like UNSUBSCRIBE: the
    /// barrier proposes the new numbers, and calls ResetNow afterwards.
    /// </summary>
    private LocalResult Reset(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // While a script keeps the node busy, no entry is applied, so RESET does not wait for one.
        if (!barrier.DelaysUnsubscribing(client) || scripts.Monitor.BusyError is not null)
        {
            ResetNow(client, reply);
            return LocalResult.Replied;
        }

        SubscriptionChange change = new(client)
        {
            Run = writer => ResetNow(client, writer),
            LastRequestNumber = client.Requests.Head!.Number, // this RESET
        };
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            foreach (byte[] name in LocalClient.Of(client).Subscriptions.NamesOf(kind))
                change.Intents[new Topic(kind, name)] = false; // false means to unsubscribe
        }

        barrier.Add(change);
        return LocalResult.Deferred;
    }

    private void ResetNow(ClientConnection client, RespWriter reply)
    {
        client.Transaction.Close();
        client.AsOf = null;
        if (client.Requests.Watches is { } watches)
            applyLoop.Unwatch(watches);

        client.Requests.Watches = null;
        LocalClient.Of(client).EndPushes(); // subscriptions, MONITOR and tracking
        client.Requests.ReplyMode = ReplyMode.On;
        reply.IsMuted = !client.Lifecycle.SendsReplies;
        client.Info.IsExemptFromEviction = false;
        client.Requests.IsNoTouch = false;
        client.Info.Name = "";
        client.Info.Logins.Admit(group.ReadTime());
        client.Requests.AllowsFollowerReads = false;
        client.Requests.Database = 0;
        client.IsAsking = false;
        client.Requests.ProtocolVersion = 2;
        reply.SimpleString("RESET"u8);
    }
}
