using System.Globalization;
using System.Text;
using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>The commands of the client-side proxy, which <see cref="ProxyProtocol"/> describes.</summary>
/// <remarks>
/// Another member may lack them. They are therefore absent from the tables that ACL rules and scripts see, whose
/// effects all members must compute alike.
/// </remarks>
internal sealed class ProxyCommands(
    ClusterMembership membership, IGroupView group, ServerApplyLoop applyLoop, ModuleHooks hooks,
    ClientRegistry clients, CommandContext context, MessageReplays replays)
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Loading
        | CommandFlags.Stale | CommandFlags.NoBarrier;

    private const CommandFlags HelloFlags = Flags | CommandFlags.Fast | CommandFlags.NoAuth | CommandFlags.AllowBusy;
    private const CommandFlags HiddenFlags = Flags | CommandFlags.SkipMonitor | CommandFlags.SkipSlowlog;

    // At "unknown command" or NOAUTH, the proxy of release 0.13.0 would go on without its guarantees.
    private static readonly byte[] ProxyIsTooOld = Encoding.ASCII.GetBytes("-ERR this proxy or package is too old for "
        + $"the cluster: upgrade it to release {GroupVersion.OldestPeerRelease} or later\r\n");

    private readonly string _processId = Convert.ToHexStringLower(Platform.RandomBytes(8));

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<ProxyCommands>(ProxyProtocol.Command, -1, HelloFlags, AclCategories.Connection,
            _ => (_, _, reply) => reply.Raw(ProxyIsTooOld))
        {
            InlineReply = _ => _ => ProxyIsTooOld,
            Subcommands =
            [
                new LocalCommand<ProxyCommands>(ProxyProtocol.Revision, 2, HelloFlags, AclCategories.Connection,
                    self => (client, _, reply) => reply.Raw(self.Greet(client)))
                { InlineReply = self => self.Greet },
            ],
        },

        // BUSY must not refuse it, because the requests after it would then run in the wrong mode.
        new LocalCommand<ProxyCommands>(ProxyProtocol.AsOfCommand, -1,
            HiddenFlags | CommandFlags.Fast | CommandFlags.AllowBusy, AclCategories.Connection,
            self => self.ConfirmAsOf)
        {
            Traits = CommandTraits.NeedsNoPermission,
            AllowsPipelining = true,
            IsAllowedToSubscribers = true,
            OnArrival = _ => SetAsOf,
        },
        new LocalCommand<ProxyCommands>(ProxyProtocol.ResumeCommand, -1, HiddenFlags, AclCategories.Connection,
            self => (client, args, reply) => self.Resume(client, args, reply))
        {
            Traits = CommandTraits.NeedsNoPermission,
            IsAllowedToSubscribers = true,
        },
        FenceRules.Row,
        LastIdCommand.Row,
    ];

    private SubscriberPositions Positions => applyLoop.Responder.Positions;

    public static CommandTable RemoveFrom(CommandTable table) => table.Where(static row => !Rows.Contains(row));

    private static string Join(IEnumerable<string> ids) =>
        string.Join(',', ids.Where(static id => id.Length > 0).Select(Uri.EscapeDataString)) is { Length: > 0 } list
            ? list : ProxyProtocol.None;

    private static bool IsWellFormedAsOf(CommandArgs args) => args.Count switch
    {
        1 => true,
        2 => args[1].Length <= StoredReplies.MaxTokenBytes,
        3 => args.Is(1, "at"u8) && args[2].Length <= ProxyPosition.MaxLength,
        _ => false,
    };

    private static void SetAsOf(ClientConnection client, CommandArgs args)
    {
        if (!IsWellFormedAsOf(args))
            return;

        client.AsOf = args.Count switch
        {
            1 => null,
            2 => [(byte)AsOfKind.Token, .. args[1]],
            _ => [(byte)AsOfKind.Position, .. args[2]],
        };
    }

    private void ConfirmAsOf(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!IsWellFormedAsOf(args))
        {
            reply.Error(Errors.Syntax);
            return;
        }

        // The replies that follow show the state at the token, so the messages up to there belong before them.
        if (args.Count == 2 && client.IsResuming)
        {
            byte[] user = AclText.Bytes(LocalClient.Of(client).UserName);
            if (context.Databases.Journal.FindToken(args[1], user) is { } point)
                replays.RunUntil(new MessagePosition(point.Index + 1, Count: 0), client, reply);
        }

        reply.Ok();
    }

    private byte[] Greet(ClientConnection client)
    {
        client.Lifecycle.IsBehindProxy = true;
        context.Databases.Journal.OnProxySeen();
        string own = group.Self.ClusterId;
        IEnumerable<string> others = hooks.Topology?.Groups.Select(static one => one.Id).Except([own]) ?? [];
        string facts = string.Create(CultureInfo.InvariantCulture,
            $"{group.AppliedVersion} {Join(others.Prepend(own))} {Join(ClusterOrigins.Of(context).Ids)}");

        NodeReadiness readiness = membership.Readiness;
        if (clients.IsStopping)
            readiness = readiness with { NotReadyReason = ProxyProtocol.Stopping };
        else if (!client.Options.Raft.Forwards && readiness.Role is not (RaftRole.Leader or null))
            readiness = readiness with { NotReadyReason = ProxyProtocol.Redirecting };

        string login = client.Info.Logins.Refuses(LoginUse.Request) ? ProxyProtocol.Locked : ProxyProtocol.Open;
        bool isPaused = readiness.NotReadyReason is null && clients.Pause.OfGroup.KindNow != PauseKind.None;
        string health = HealthCommand.Describe(readiness) + (isPaused ? $" {ProxyProtocol.Paused}" : "");
        return Encoding.ASCII.GetBytes($"+{_processId} {login} {facts} {health}\r\n");
    }

    private LocalResult Resume(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        long ago = 0;
        bool isAgo = args.Count == 3 && args.Is(1, "ago"u8) && Numbers.TryParseInteger(args[2], out ago) && ago >= 0;
        Subscriptions subscriptions = LocalClient.Of(client).Subscriptions;
        if (args.Count > 2 && !isAgo)
        {
            reply.Error(Errors.Syntax);
        }
        else if (subscriptions.Resumption is null && (args.Count == 1 || subscriptions.Total > 0))
        {
            reply.Error("ERR RAFT.RESUME must enclose all subscriptions of its connection"u8);
        }
        else if (args.Count == 1)
        {
            return replays.Run(client, reply);
        }
        else
        {
            Positions.End(client.Requests);
            Resumption resumption = subscriptions.Resumption ??= new Resumption(group.ReadTime());
            if (isAgo)
                resumption.BeginAgo(ago);
            else
                resumption.ContinueFrom(ParsePosition(args[1]));

            reply.Ok();
        }

        return LocalResult.Replied;
    }

    private MessagePosition? ParsePosition(ReadOnlySpan<byte> text) =>
        ProxyPosition.Parse(text) is { } position && position.Group == group.Self.ClusterHash
            ? new MessagePosition(position.Index, position.Detail) : null;
}
