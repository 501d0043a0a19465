namespace Redis.Server.Frontend;

/// <summary>
/// SUBSCRIBE, UNSUBSCRIBE and their variants, which work on any node.
/// https://redis.io/docs/latest/develop/interact/pubsub/
/// </summary>
internal static class SubscribeCommands
{
    private const CommandFlags Flags = CommandFlags.PubSub | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        SubscribeRow("subscribe", SubscriptionKind.Channel),
        SubscribeRow("psubscribe", SubscriptionKind.Pattern),
        SubscribeRow("ssubscribe", SubscriptionKind.ShardChannel, Keys.Range(1, -1, KeyFlags.NotKey)),
        UnsubscribeRow("unsubscribe", SubscriptionKind.Channel),
        UnsubscribeRow("punsubscribe", SubscriptionKind.Pattern),
        UnsubscribeRow("sunsubscribe", SubscriptionKind.ShardChannel, Keys.Range(1, -1, KeyFlags.NotKey)),
    ];

    /// <summary>
    /// Creates a subscribe command. Published messages arrive through the Raft log, so a lagging node would deliver
    /// messages from before the subscription. The subscription and its reply therefore wait until the node has caught
    /// up.
    /// </summary>
    private static LocalCommand SubscribeRow(string name, SubscriptionKind kind, params IReadOnlyList<KeySpec> keys) =>
        new(name, -2, Flags | CommandFlags.DenyOom, AclCategories.None,
            (client, args, reply) => Begin(client, args, reply, kind), keys)
        {
            IsForbiddenInMulti = true,
            IsAllowedToSubscribers = true,
            Traits = CommandTraits.TakesChannels
                | (kind == SubscriptionKind.Pattern ? CommandTraits.TakesChannelPatterns : 0),
        };

    private static LocalCommand UnsubscribeRow(
        string name, SubscriptionKind kind, params IReadOnlyList<KeySpec> keys) =>
        new(name, -1, Flags, AclCategories.None, (client, args, reply) => End(client, args, reply, kind), keys)
        { IsAllowedToSubscribers = true };

    /// <summary>
    /// Handles a subscribe command. Returns true if it has replied, and false if the reply is deferred.
    /// </summary>
    private static bool Begin(ClientConnection client, CommandArgs args, RespWriter reply, SubscriptionKind kind)
    {
        // A node outside a cluster refuses, except on a port that a module has added (the Sentinel port).
        if (client.Services.Host.Admission.State is (NodeState.Uninitialized or NodeState.Joining)
            && client.Session.ModulePort is null)
        {
            reply.Raw(client.Services.Host.Consensus.RefusalUnlessLeader()!);
            return true;
        }

        byte[][] names = new byte[args.Count - 1][];
        for (int i = 0; i < names.Length; i++)
            names[i] = args[i + 1].ToArray();
        if (kind == SubscriptionKind.ShardChannel
            && client.Services.Context.Slots?.RefusalOfChannels(names) is { } refusal)
        {
            reply.Error(refusal);
            return true;
        }

        if (client.Session.ModulePort is not null)
        {
            // Messages on a module's port do not come from the log, so there is no need to catch up.
            WriteUnmuted(client, reply, () => Subscribe(client, names, reply, kind));
            return true;
        }

        client.Services.SubscriptionBarrier.Add(client, writer =>
        {
            if (RecheckPermissions(client, names, kind) is { } error)
                writer.Error(error);
            else
                WriteUnmuted(client, writer, () => Subscribe(client, names, writer, kind));
        });
        return false;
    }

    /// <summary>
    /// Checks the permissions again just before subscribing, and returns an error or null. The permissions may have
    /// changed while the node caught up, and they are not checked when each message is delivered.
    /// </summary>
    private static string? RecheckPermissions(ClientConnection client, byte[][] names, SubscriptionKind kind)
    {
        // This node may have admitted the client without a password because it had not yet applied the entry that set
        // the password.
        if (client.Services.Users.Replicated.LocksOut(client.Session.AdmittedAt))
            return "NOAUTH Authentication required.";

        AclRights rights = client.Session.User.Rights;
        if (Array.Find(names, name => !rights.AllowsChannel(name, kind == SubscriptionKind.Pattern)) is not { } denied)
            return null;

        client.ApplySide.OnDenied(AclReason.Channel, AclContext.TopLevel, AclText.Decode(denied));
        return "NOPERM No permissions to access a channel";
    }

    private static bool End(ClientConnection client, CommandArgs args, RespWriter reply, SubscriptionKind kind)
    {
        byte[][] names = new byte[args.Count - 1][];
        for (int i = 0; i < names.Length; i++)
            names[i] = args[i + 1].ToArray();
        WriteUnmuted(client, reply, () => Unsubscribe(client, names, reply, kind));
        return true;
    }

    /// <summary>
    /// Runs <paramref name="write"/> with replies enabled, because CLIENT REPLY OFF does not suppress confirmations.
    /// Does nothing if the client has closed its sending side.
    /// </summary>
    private static void WriteUnmuted(ClientConnection client, RespWriter reply, Action write)
    {
        if (!client.Requests.HasInputEnded)
        {
            bool wasMuted = reply.IsMuted;
            reply.IsMuted = client.Requests.DropsReplies;
            write();
            reply.IsMuted = wasMuted;
        }
    }

    private static void Subscribe(ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        ReadOnlySpan<byte> word = kind switch
        {
            SubscriptionKind.Channel => "subscribe"u8,
            SubscriptionKind.Pattern => "psubscribe"u8,
            _ => "ssubscribe"u8,
        };
        foreach (byte[] name in names)
        {
            client.ApplySide.Channels.Subscribe(client.ApplySide, kind, name);
            WriteConfirmationHeader(reply, word);
            reply.BulkString(name);
            reply.Integer(client.ApplySide.Subscriptions.CountShownWith(kind));
        }
    }

    private static void Unsubscribe(ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        ReadOnlySpan<byte> word = kind switch
        {
            SubscriptionKind.Channel => "unsubscribe"u8,
            SubscriptionKind.Pattern => "punsubscribe"u8,
            _ => "sunsubscribe"u8,
        };
        if (names.Length == 0)
            names = client.ApplySide.Subscriptions.NamesOf(kind);

        if (names.Length == 0)
        {
            WriteConfirmationHeader(reply, word);
            reply.Null();
            reply.Integer(client.ApplySide.Subscriptions.CountShownWith(kind));
        }

        foreach (byte[] name in names)
        {
            client.ApplySide.Channels.Unsubscribe(client.ApplySide, kind, name);
            WriteConfirmationHeader(reply, word);
            reply.BulkString(name);
            reply.Integer(client.ApplySide.Subscriptions.CountShownWith(kind));
        }
    }

    private static void WriteConfirmationHeader(RespWriter reply, ReadOnlySpan<byte> word)
    {
        reply.PushHeader(3);
        reply.BulkString(word);
    }
}
