using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// SUBSCRIBE, UNSUBSCRIBE and their variants, which work on any node.
/// https://redis.io/docs/latest/develop/interact/pubsub/
/// </summary>
/// <remarks>Pipelined requests wait together, as one SubscriptionChange.</remarks>
internal sealed class SubscribeCommands(
    CommandContext context, IGroupView group, SubscriptionBarrier barrier, ModuleHooks hooks)
{
    private const CommandFlags Flags = CommandFlags.PubSub | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale | CommandFlags.NoBarrier;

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
    /// Creates a subscribe command. Published messages arrive through the Raft log, so the subscription and its reply
    /// wait for their position in the log (<see cref="SubscriptionBarrier"/>).
    /// </summary>
    private static LocalCommand<SubscribeCommands> SubscribeRow(string name, SubscriptionKind kind,
        params IReadOnlyList<KeySpec> keys) =>
        new(name, -2, Flags | CommandFlags.DenyOom, AclCategories.None,
            self => (client, args, reply) => self.OnSubscribe(client, NamesIn(args), reply, kind), keys)
        {
            Subscription = (kind, Subscribes: true),
            IsForbiddenInMulti = true,
            IsAllowedToSubscribers = true,
            Traits = CommandTraits.TakesChannels
                | (kind == SubscriptionKind.Pattern ? CommandTraits.TakesChannelPatterns : 0),
        };

    private static LocalCommand<SubscribeCommands> UnsubscribeRow(
        string name, SubscriptionKind kind, params IReadOnlyList<KeySpec> keys) =>
        new(name, -1, Flags, AclCategories.None,
            self => (client, args, reply) => self.OnUnsubscribe(client, NamesIn(args), reply, kind, mayWait: true),
            keys)
        {
            Subscription = (kind, Subscribes: false),
            IsAllowedToSubscribers = true,
            InTransaction = self => (client, args, reply) =>
                self.OnUnsubscribe(client, NamesIn(args), reply, kind, mayWait: false),
        };

    private static byte[][] NamesIn(CommandArgs args) => [.. args.From(1).ToList()];

    private LocalResult OnSubscribe(ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        // A node gets no messages while it is outside a cluster, or held (stuck at an entry that it cannot apply), so
        // it refuses. A module's port, such as Sentinel's, has its own messages.
        if (group.Is(NodeCondition.Detached) && client.Info.ModulePort is null)
        {
            // Client libraries ignore the error of a subscription, and subscribe again only on a new connection. So
            // GiveUp ends the connection, unless replies are muted, as after CLIENT REPLY OFF.
            if (!reply.IsMuted)
                client.Lifecycle.GiveUp();

            return reply.Refuse(group.RefusalFor(Need.Leader) ?? Refusal.NoLeader.Reply);
        }

        if (kind == SubscriptionKind.ShardChannel
            && context.State.Slots?.RefusalOfChannels(names) is { } refusal)
        {
            return reply.Fail(refusal);
        }

        if (client.Info.ModulePort is not null)
        {
            // Messages on a module's port do not come from the log, so there is no need to catch up.
            SubscribeAndConfirm(client, names, reply, kind);
            return LocalResult.Replied;
        }

        if (hooks.Router?.RefusalOfSubscription(client.Requests, kind, names) is { } partial)
            return reply.Fail(partial);

        // The first call only queues the request at the barrier, which calls this method again once it has passed.
        SubscriptionChange? passed = barrier.PassedFor(client);
        if (passed is null)
            return DeferSubscribe(client, names, reply, kind);

        // An abandoned subscription gets no reply, because its connection ends.
        if (!passed.IsAbandoned)
            SubscribeIfPermitted(client, names, reply, kind);

        return LocalResult.Replied;
    }

    private LocalResult DeferSubscribe(ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        if (barrier.TryDefer(client, writer => OnSubscribe(client, names, writer, kind)))
            return LocalResult.Deferred;

        return reply.Fail("OOM the names of this node's subscriptions would exceed 128 MB"u8);
    }

    private static void SubscribeIfPermitted(
        ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        if (RecheckPermissions(client) is { } error)
            reply.Error(error);
        else
            SubscribeAndConfirm(client, names, reply, kind);
    }

    /// <summary>
    /// Checks the permissions again just before subscribing, and returns an error or null. The permissions may have
    /// changed while the node caught up, and they are not checked when each message is delivered.
    /// </summary>
    private static string? RecheckPermissions(ClientConnection client)
    {
        // This node may have admitted the client only because it had not yet applied a change of passwords.
        if (client.Info.Logins.Refuses(LoginUse.Subscription))
            return "NOAUTH Authentication required.";

        AclRights rights = client.Info.User.Rights;
        if (rights.IsUnrestricted)
            return null;

        ClientRequest request = client.Requests.Head!;
        CommandArgs args = RequestParser.ArgsOf(request.Payload.Span);
        if (rights.Check(request.Command!, args) is not { IsDenied: true } denial)
            return null;

        LocalClient.Of(client).OnDenied(denial.Reason, AclContext.TopLevel, denial.Object(request.Command!, args));
        return denial.Reply(client.Info.User.Name, request.Command!);
    }

    private LocalResult OnUnsubscribe(
        ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind, bool mayWait)
    {
        // Unsubscribing normally waits at the barrier too, so that PUBLISH stops counting the client first. It does not
        // wait inside MULTI or on its second run (mayWait is false), or if it has passed with an earlier request.
        bool mustWait = mayWait && barrier.DelaysUnsubscribing(client) && barrier.PassedFor(client) is null;
        if (mustWait && barrier.TryDefer(client, writer => OnUnsubscribe(client, names, writer, kind, mayWait: false)))
            return LocalResult.Deferred;

        UnsubscribeAndConfirm(client, names, reply, kind);
        return LocalResult.Replied;
    }

    /// <summary>Enables replies, because CLIENT REPLY OFF does not suppress confirmations.</summary>
    private static void Unmute(ClientConnection client, RespWriter reply, out bool wasMuted)
    {
        wasMuted = reply.IsMuted;
        reply.IsMuted = !client.Lifecycle.SendsReplies;
    }

    private static void SubscribeAndConfirm(
        ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        Unmute(client, reply, out bool wasMuted);
        ReadOnlySpan<byte> word = kind switch
        {
            SubscriptionKind.Channel => "subscribe"u8,
            SubscriptionKind.Pattern => "psubscribe"u8,
            _ => "ssubscribe"u8,
        };
        LocalClient subscriber = LocalClient.Of(client);
        subscriber.OnSubscribing(reply);
        foreach (byte[] name in names)
        {
            subscriber.Channels.Subscribe(subscriber, kind, name);
            WriteConfirmationHeader(reply, word);
            reply.BulkString(name);
            reply.Integer(subscriber.Subscriptions.CountShownWith(kind));
        }

        reply.IsMuted = wasMuted;
    }

    private static void UnsubscribeAndConfirm(
        ClientConnection client, byte[][] names, RespWriter reply, SubscriptionKind kind)
    {
        Unmute(client, reply, out bool wasMuted);
        ReadOnlySpan<byte> word = kind switch
        {
            SubscriptionKind.Channel => "unsubscribe"u8,
            SubscriptionKind.Pattern => "punsubscribe"u8,
            _ => "sunsubscribe"u8,
        };
        LocalClient subscriber = LocalClient.Of(client);
        if (names.Length == 0)
            names = subscriber.Subscriptions.NamesOf(kind);

        if (names.Length == 0)
        {
            WriteConfirmationHeader(reply, word);
            reply.Null();
            reply.Integer(subscriber.Subscriptions.CountShownWith(kind));
        }

        foreach (byte[] name in names)
        {
            subscriber.Channels.Unsubscribe(subscriber, kind, name);
            WriteConfirmationHeader(reply, word);
            reply.BulkString(name);
            reply.Integer(subscriber.Subscriptions.CountShownWith(kind));
        }

        reply.IsMuted = wasMuted;
    }

    private static void WriteConfirmationHeader(RespWriter reply, ReadOnlySpan<byte> word)
    {
        reply.PushHeader(3);
        reply.BulkString(word);
    }
}
