using System.Text;

namespace Redis.Server.Frontend;

/// <summary>Connection management: https://redis.io/docs/latest/commands/?group=connection</summary>
internal static class ConnectionCommands
{
    private const CommandFlags Always = CommandFlags.Fast | CommandFlags.Loading | CommandFlags.Stale;
    private const CommandFlags NoAuth = Always | CommandFlags.NoScript | CommandFlags.NoAuth | CommandFlags.AllowBusy;

    /// <summary>The handshake with which another node turns its connection into a peer link.</summary>
    public static Command Peer { get; } = new(
        PeerHandshake.CommandName, -6,
        CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Local | CommandFlags.AllowBusy,
        AclCategories.None, handler: null);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("ping", -1, CommandFlags.Fast, AclCategories.Connection, Ping) { AllowsPipelining = true,
            IsAllowedToSubscribers = true },
        new LocalCommand("echo", 2, Always, AclCategories.Connection,
            (_, args, reply) => reply.BulkString(args[1])) { AllowsPipelining = true },
        new LocalCommand("select", 2, Always, AclCategories.Connection, Select)
        {
            AllowsPipelining = true,
            OnArrival = SelectOnArrival,
            Handler = DatabaseCommands.Select,
            Traits = CommandTraits.SelectsDatabase,
        },
        new LocalCommand("auth", -2, NoAuth, AclCategories.Connection, Auth),
        new LocalCommand("hello", -1, NoAuth, AclCategories.Connection, Hello),
        new LocalCommand("reset", 1, NoAuth, AclCategories.Connection, Reset)
        {
            IsAllowedToSubscribers = true,
            IsNeverQueued = true,
        },
        new LocalCommand("quit", -1, CommandFlags.AllowBusy | NoAuth, AclCategories.Connection, Quit)
        {
            IsAllowedToSubscribers = true,
            IsNeverQueued = true,
        },
        Peer,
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
        client.CloseAfterReply();
    }

    private static void Select(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!Numbers.TryParseInteger(args[1], out long number))
        {
            reply.Error(Errors.NotInteger);
        }
        else if (number is < int.MinValue or > int.MaxValue)
        {
            reply.Error(Errors.NotInt32);
        }

        // There is a topology only in a sharded cluster, which like Redis Cluster has only database 0.
        else if (number > 0 && client.Services.Topology is not null)
        {
            reply.Error(Errors.NoSelectInCluster);
        }
        else if (!IsDatabase(client, number))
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
    private static void SelectOnArrival(ClientConnection client, CommandArgs args)
    {
        if (Numbers.TryParseInteger(args[1], out long number) && IsDatabase(client, number)
            && (number == 0 || client.Services.Topology is null))
        {
            client.NextDatabase = (int)number;
        }
    }

    /// <summary>
    /// Whether a database exists, by this node's count or the leader's. A database beyond both exists if it holds keys,
    /// which replication from an upstream Redis can cause.
    /// </summary>
    private static bool IsDatabase(ClientConnection client, long number) => number >= 0
        && (number < client.Services.Options.Data.Databases || client.Services.Databases.HasKeysIn(number)
            || (client.Services.Host.IsFollower && number < client.Services.Context.Options.Databases));

    private static void Auth(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count > 3)
        {
            reply.Error(Errors.Syntax);
            return;
        }

        if (args.Count == 2 && client.Services.Users.Default.Rights.NeedsNoPassword)
        {
            reply.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"u8);
            return;
        }

        if (TryAuthenticate(client, args[0], args.Count == 3 ? args[1] : "default"u8, args[^1], reply))
            reply.Ok();
    }

    private static bool TryAuthenticate(ClientConnection client, ReadOnlySpan<byte> command, ReadOnlySpan<byte> user,
        ReadOnlySpan<byte> password, RespWriter reply)
    {
        if (!TryLogIn(client, user, password))
        {
            client.Services.PeerRefusalLog.LogLogin(client.Session.Address, AclText.Decode(user));
            client.Services.AclLog.Add(
                new AclLogEntry(AclReason.Auth, client.Transaction.IsOpen ? AclContext.Multi : AclContext.TopLevel,
                    AclText.Decode(command), AclText.Decode(user), ClientDescription.Describe(client)));
            reply.Error("WRONGPASS invalid username-password pair or user is disabled."u8);
            return false;
        }

        return true;
    }

    /// <summary>Logs the client in. Returns false, and does nothing, if the credentials are wrong.</summary>
    public static bool TryLogIn(ClientConnection client, ReadOnlySpan<byte> user, ReadOnlySpan<byte> password)
    {
        // Other nodes log in with raft.cluster-user, which is checked separately from the ACL users.
        AclUser? node = client.Services.NodeLogin.Find(user, password);
        if ((client.Services.Users.Authenticate(user, password) ?? node) is not { } account)
            return false;

        client.Session.IsAuthenticated = true;
        client.Session.AdmittedAt = 0; // non-zero only for a client that was let in without a password
        client.Session.Login = new ClientLogin(account, AclPassword.Hash(password), client.Services.Users.Table);
        client.Session.PeerUser = node;
        return true;
    }

    private static void Hello(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        int version = client.Requests.ProtocolVersion;
        if (args.Count > 1)
        {
            if (!Numbers.TryParseInteger(args[1], out long wanted))
            {
                reply.Error("ERR Protocol version is not an integer or out of range"u8);
                return;
            }

            if (wanted is < 2 or > 3)
            {
                reply.Error("NOPROTO unsupported protocol version"u8);
                return;
            }

            version = (int)wanted;
        }

        // Parse all options before applying any. If one is repeated, the last wins.
        int login = 0; // the argument index of AUTH's user name; 0 without AUTH
        string? clientName = null;
        for (int i = 2; i < args.Count; i++)
        {
            int more = args.Count - 1 - i;
            if (args.Is(i, "auth"u8) && more >= 2)
            {
                login = i + 1;
                i += 2;
            }
            else if (args.Is(i, "setname"u8) && more >= 1)
            {
                string name = Encoding.Latin1.GetString(args[++i]);
                if (!ClientCommands.IsValidName(name))
                {
                    reply.Error("ERR Client names cannot contain spaces, newlines or special characters."u8);
                    return;
                }

                clientName = name;
            }
            else
            {
                reply.Error("ERR Syntax error in HELLO option '"u8, args[i], "'"u8);
                return;
            }
        }

        if (login > 0 && !TryAuthenticate(client, args[0], args[login], args[login + 1], reply))
            return;

        if (!client.Session.IsAuthenticated && !client.Services.Users.AllowsAnonymous
            && client.Session.ModulePort?.IsPublic("hello") != true)
        {
            reply.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"u8);
            return;
        }

        client.Session.Name = clientName ?? client.Session.Name;
        client.Requests.ProtocolVersion = version;
        WriteHelloReply(client, version, reply);
    }

    private static void WriteHelloReply(ClientConnection client, int version, RespWriter reply)
    {
        reply.Version = version;

        // On a module's own port, such as Sentinel's, the reply has that module's mode and no role.
        IModulePort? port = client.Session.ModulePort;
        reply.MapHeader(port is null ? 7 : 6);
        reply.BulkString("server"u8);
        reply.BulkString("redis"u8);
        reply.BulkString("version"u8);
        reply.BulkString(RedisVersion.ForClients(client.Services.Host.GroupVersion));
        reply.BulkString("proto"u8);
        reply.Integer(version);
        reply.BulkString("id"u8);
        reply.Integer(client.Session.Id);
        reply.BulkString("mode"u8);
        reply.BulkString(port?.Mode ?? client.Services.Mode);
        if (port is null)
        {
            reply.BulkString("role"u8);
            bool isReplica = client.Services.Role.IsFollower(client.Session, RoleQuery.Routing)
                || client.Services.Context.State.IsReplica;
            reply.BulkString(isReplica ? "replica"u8 : "master"u8);
        }

        reply.BulkString("modules"u8);
        reply.EmptyArray();
    }

    /// <summary>Handles RESET. As with UNSUBSCRIBE, the reply waits until no node counts the client any more.</summary>
    private static bool Reset(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        SubscriptionBarrier barrier = client.Services.SubscriptionBarrier;
        if (!barrier.DelaysUnsubscribing(client) || client.Services.Scripts.Monitor.BusyError is not null)
        {
            ResetNow(client, reply);
            return true;
        }

        client.ApplySide.EndPushes();
        barrier.Add(new SubscriptionChange(client, writer => ResetNow(client, writer)));
        return false;
    }

    private static void ResetNow(ClientConnection client, RespWriter reply)
    {
        client.Transaction.Close();
        if (client.Requests.Watches is { } watches)
            client.Services.Host.ApplyLoop.Unwatch(watches);

        client.Requests.Watches = null;
        client.ApplySide.EndPushes(); // subscriptions, MONITOR and tracking
        client.Requests.ReplyMode = ReplyMode.On;
        reply.IsMuted = client.Requests.DropsReplies;
        client.Session.IsExemptFromEviction = false;
        client.Requests.IsNoTouch = false;
        client.Session.Name = "";
        client.Session.Login = client.Services.Users.Anonymous;
        client.Session.PeerUser = null;
        client.Services.Admit(client.Session); // authenticates the client again if no password is needed
        client.Requests.AllowsFollowerReads = false;
        client.Requests.Database = 0;
        client.IsAsking = false;
        client.Requests.ProtocolVersion = 2;
        reply.SimpleString("RESET"u8);
    }
}
