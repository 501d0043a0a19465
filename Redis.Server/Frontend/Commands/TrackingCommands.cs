using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.TrackingCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>The commands of client-side caching: CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO.</summary>
internal sealed class TrackingCommands(ServerOptions options, Invalidations invalidations, ClientRegistry clients,
    ModuleHooks hooks, GroupClients group, InvalidationRelay relay)
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale
        | CommandFlags.NoBarrier;
    private const string NoSuchTarget = "ERR The client ID you want redirect to does not exist";

    /// <summary>The command table's rows for these subcommands of CLIENT.</summary>
    public static IReadOnlyList<Command> Rows { get; } =
    [
        GroupClients.Row<TrackingCommands>("tracking", -3, Flags, self => self.Track, LocalRole.Observe),
        new Local("caching", 3, Flags, AclCategories.Connection, _ => SetCaching) { AllowsPipelining = true },
        new Local("getredir", 2, Flags, AclCategories.Connection,
            _ => (client, _, reply) => reply.Integer(client.Requests.Tracking?.Redirect ?? -1))
        { AllowsPipelining = true },
        new Local("trackinginfo", 2, Flags, AclCategories.Connection, _ => Describe) { AllowsPipelining = true },
    ];

    private bool ForwardsToOtherGroups => hooks.Topology is { Groups.Count: > 1 } && options.Raft.Forwards;

    private LocalResult Track(ClientConnection client, CommandArgs args, RespWriter reply, ClientCall call)
    {
        List<byte[]> prefixes = [];
        if (!TryParse(args, reply, prefixes, out TrackingModes modes, out long redirect))
            return LocalResult.Replied;

        if (args.Is(2, "off"u8))
        {
            LocalClient.Of(client).EndTracking();
            reply.Ok();
        }
        else if (!args.Is(2, "on"u8))
        {
            reply.Error(Errors.Syntax);
        }
        else if (FindConflict(client.Requests.Tracking, modes, prefixes) is { } conflict)
        {
            reply.Error(conflict);
        }
        else if ((modes & TrackingModes.Broadcast) != 0 && ForwardsToOtherGroups)
        {
            reply.Error("ERR BCAST would miss the keys of other shard groups: track without BCAST, "u8
                + "or use a cluster client and raft.follower-proxy no"u8);
        }
        else if (!clients.IsForeign(redirect))
        {
            // There is no REDIRECT, or its target is a client of this node.
            Enable(client, modes, redirect, prefixes);
            if (clients.Find(redirect) is { } target)
                MakePingWaitForInvalidations(target);

            reply.Ok();
        }
        else if (call == ClientCall.InTransaction)
        {
            return GroupClients.RefuseInTransaction(reply);
        }
        else
        {
            return EnableAcrossNodes(client, modes, redirect, prefixes);
        }

        return LocalResult.Replied;
    }

    // The PING of any client with this callback waits for a read barrier, and so follows the invalidations of all
    // acknowledged writes. The callback itself fetches those from other nodes, of which there are none here.
    private static void MakePingWaitForInvalidations(ClientConnection target) =>
        target.FetchInvalidationsAsync ??= static () => Task.CompletedTask;

    private ClientTracker Enable(ClientConnection client, TrackingModes modes, long redirect, List<byte[]> prefixes)
    {
        ClientTracker tracker = client.Requests.Tracking ??= new ClientTracker(LocalClient.Of(client));
        tracker.Modes = modes;
        tracker.Redirect = redirect;
        tracker.Relay = null;
        tracker.IsRedirectBroken = false;
        invalidations.Enable(tracker, prefixes);
        return tracker;
    }

    /// <summary>Asks the other members which of them has the REDIRECT target, and then enables tracking.</summary>
    private LocalResult EnableAcrossNodes(
        ClientConnection client, TrackingModes modes, long redirect, List<byte[]> prefixes)
    {
        List<byte[]> question = [[.. "LIST"u8], [.. "ID"u8], GroupClients.Digits(redirect)];
        group.Ask(question, static found => found.Text.Length > 0, options.Raft.ConnectionTimeout, replies =>
        {
            // If a member has the target, Ask passes only its reply. Otherwise it passes all replies.
            if (replies is [{ Reply.Text.Length: > 0 } owner])
            {
                ClientTracker tracker = Enable(client, modes, redirect, prefixes);
                relay.Attach(tracker, owner.Member, Confirm);
            }
            else
            {
                string error = replies.Exists(static one => one.Reply is null) ? GroupClients.NoAnswer : NoSuchTarget;
                client.Complete(reply => reply.Error(error));
            }
        });
        return LocalResult.Deferred;

        void Confirm() => client.Complete(static reply => reply.Ok());
    }

    /// <summary>
    /// Parses the options after ON or OFF. <paramref name="redirect"/> is the id of the client that receives the
    /// invalidations, or 0 without REDIRECT. Returns false after replying with an error.
    /// </summary>
    private bool TryParse(CommandArgs args, RespWriter reply, List<byte[]> prefixes, out TrackingModes modes,
        out long redirect)
    {
        modes = TrackingModes.None;
        redirect = 0;
        for (int i = 3; i < args.Count; i++)
        {
            bool hasMore = i + 1 < args.Count;
            if (args.Is(i, "redirect"u8) && hasMore)
            {
                if (!TryParseRedirect(args[++i], reply, ref redirect))
                    return false;
            }
            else if (args.Is(i, "prefix"u8) && hasMore)
            {
                prefixes.Add(args[++i].ToArray());
            }
            else if (ModeOf(args, i) is var mode and not TrackingModes.None)
            {
                modes |= mode;
            }
            else
            {
                reply.Error(Errors.Syntax);
                return false;
            }
        }

        return true;
    }

    private static TrackingModes ModeOf(CommandArgs args, int index) =>
        args.Is(index, "bcast"u8) ? TrackingModes.Broadcast
        : args.Is(index, "optin"u8) ? TrackingModes.OptIn
        : args.Is(index, "optout"u8) ? TrackingModes.OptOut
        : args.Is(index, "noloop"u8) ? TrackingModes.NoLoop
        : TrackingModes.None;

    private bool TryParseRedirect(ReadOnlySpan<byte> text, RespWriter reply, ref long redirect)
    {
        if (redirect != 0)
            reply.Error("ERR A client can only redirect to a single other client"u8);
        else if (!Numbers.TryParseInteger(text, out redirect))
            reply.Error(Errors.NotInteger);
        else if (clients.Find(redirect) is null && !clients.IsForeign(redirect))
            reply.Error(NoSuchTarget);
        else
            return true;

        return false;
    }

    /// <summary>
    /// The error if the options conflict with each other or with the client's current ones; else null.
    /// </summary>
    private static string? FindConflict(ClientTracker? before, TrackingModes modes, List<byte[]> prefixes)
    {
        const TrackingModes optInAndOut = TrackingModes.OptIn | TrackingModes.OptOut;
        bool broadcasts = (modes & TrackingModes.Broadcast) != 0;
        if (!broadcasts && prefixes.Count > 0)
            return "ERR PREFIX option requires BCAST mode to be enabled";

        if (before is not null && before.Has(TrackingModes.Broadcast) != broadcasts)
        {
            return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.";
        }

        if (broadcasts && (modes & optInAndOut) != 0)
            return "ERR OPTIN and OPTOUT are not compatible with BCAST";

        if ((modes & optInAndOut) == optInAndOut)
            return "ERR You can't specify both OPTIN mode and OPTOUT mode";

        // One of OPTIN and OPTOUT is active, and the other is requested.
        if (before is not null && ((modes | before.Modes) & optInAndOut) == optInAndOut)
        {
            return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.";
        }

        return broadcasts ? FindOverlap(before, prefixes) : null;
    }

    private static string? FindOverlap(ClientTracker? before, List<byte[]> prefixes)
    {
        for (int i = 0; i < prefixes.Count; i++)
        {
            if (before?.Prefixes.FirstOrDefault(other => Overlaps(prefixes[i], other)) is { } existing)
            {
                return $"ERR Prefix '{Text(prefixes[i])}' overlaps with an existing prefix '{Text(existing)}'. Prefixes for a single client must not overlap.";
            }

            if (prefixes.Skip(i + 1).FirstOrDefault(other => Overlaps(prefixes[i], other)) is { } given)
            {
                return $"ERR Prefix '{Text(prefixes[i])}' overlaps with another provided prefix '{Text(given)}'. Prefixes for a single client must not overlap.";
            }
        }

        return null;
    }

    private static bool Overlaps(byte[] one, byte[] other) =>
        one.AsSpan().StartsWith(other) || other.AsSpan().StartsWith(one);

    private static string Text(byte[] bytes) => System.Text.Encoding.Latin1.GetString(bytes);

    private static void SetCaching(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool isYes = args.Is(2, "yes"u8);
        if (client.Requests.Tracking is not { } tracker)
        {
            reply.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"u8);
        }
        else if (!isYes && !args.Is(2, "no"u8))
        {
            reply.Error(Errors.Syntax);
        }
        else if (isYes && !tracker.Has(TrackingModes.OptIn))
        {
            reply.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."u8);
        }
        else if (!isYes && !tracker.Has(TrackingModes.OptOut))
        {
            reply.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."u8);
        }
        else
        {
            tracker.HasCachingCommand = true;
            reply.Ok();
        }
    }

    private static void Describe(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        List<string> flags = [client.Requests.Tracking is null ? "off" : "on"];
        if (client.Requests.Tracking is { } tracker)
        {
            AddIf(flags, tracker.Has(TrackingModes.Broadcast), "bcast");
            AddIf(flags, tracker.Has(TrackingModes.OptIn), "optin");
            AddIf(flags, tracker.Has(TrackingModes.OptIn) && tracker.HasCachingCommand, "caching-yes");
            AddIf(flags, tracker.Has(TrackingModes.OptOut), "optout");
            AddIf(flags, tracker.Has(TrackingModes.OptOut) && tracker.HasCachingCommand, "caching-no");
            AddIf(flags, tracker.Has(TrackingModes.NoLoop), "noloop");
            AddIf(flags, tracker.IsRedirectBroken, "broken_redirect");
        }

        reply.MapHeader(3);
        reply.BulkString("flags"u8);
        reply.SetHeader(flags.Count);
        foreach (string flag in flags)
            reply.BulkString(flag);

        reply.BulkString("redirect"u8);
        reply.Integer(client.Requests.Tracking?.Redirect ?? -1);
        reply.BulkString("prefixes"u8);
        reply.ArrayHeader(client.Requests.Tracking?.Prefixes.Count ?? 0);
        foreach (byte[] prefix in client.Requests.Tracking?.Prefixes ?? [])
            reply.BulkString(prefix);
    }

    private static void AddIf(List<string> flags, bool condition, string flag)
    {
        if (condition)
            flags.Add(flag);
    }
}
