using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>What this node's present ACL users say about a request.</summary>
internal enum AccessVerdict : byte
{
    Allowed,

    /// <summary>It would get NOAUTH.</summary>
    NeedsAuth,

    /// <summary>It would get NOPERM.</summary>
    Denied,
}

/// <summary>
/// Decides which requests wait for a read barrier, that is, until this node has applied the leader's read index.
/// Network thread only.
/// </summary>
/// <remarks>
/// Raft orders reads and writes, but a node alone refuses a request or answers a LocalCommand, such as AUTH or CONFIG
/// GET. Without a barrier, a lagging node could reject a password that was just set at another node. The cases are:
/// <code>
/// request                               what this node may not have applied yet
/// AUTH, or one that the ACL refuses     a change of users
/// one that may get OOM                  a deletion, or a higher maxmemory
/// CONFIG GET of a group's option, etc.  a CONFIG SET, or the log that it had at startup
/// PING of a subscriber                  a write whose message must precede the reply
/// PUBSUB NUMSUB and the like            a change of the replicated state that it shows
/// SAVE and most other LocalCommands     any acknowledged write
/// one that would get READONLY           REPLICAOF NO ONE
/// </code>
/// </remarks>
internal readonly struct BarrierRules(PipelineContext node, ClientConnection client, RequestBarrier barrier, Gate gate)
{
    // CLIENT TRACKING sends a message (an invalidation) when a cached key changes. With REDIRECT, another client,
    // perhaps at another node, has its invalidations sent to this one.
    private bool IsRedirectTarget => client.FetchInvalidationsAsync is not null;

    private bool ReceivesMessagesOfWrites =>
        client.Requests.Tracking is not null || client.HasSubscriptions || IsRedirectTarget;

    /// <summary>Whether the request needs the current state, and must wait for a new barrier to get it.</summary>
    public bool MustWait(Command command, CommandArgs args, AccessVerdict access)
    {
        if (!NeedsCurrentState(command, args, access))
            return false;

        // A barrier is due if no earlier one covers the request, and it can complete now, which normally takes a
        // leader. The exception is a PING that also fetches invalidations from other nodes, which may still know one.
        bool fetchesInvalidations = command is LocalCommand { Role: LocalRole.Ping } && IsRedirectTarget;
        return fetchesInvalidations ? barrier.IsDueWithoutLeader : barrier.IsDue;
    }

    /// <summary>Whether a change that this node has not applied yet could alter the answer that it gives.</summary>
    private bool NeedsCurrentState(Command command, CommandArgs args, AccessVerdict access)
    {
        bool needsUsers = DependsOnUsers(command, args, access) && node.Users.AreReplicated(node.Status);
        if (access == AccessVerdict.NeedsAuth)
            return needsUsers;

        // There is one condition for each row of the table above.
        return needsUsers
            || gate.MayLackMemory(command)
            || MayMissLoggedState(command, args)
            || IsPingOfSubscriber(command)
            || command is LocalCommand { ReadsReplicatedState: true }
            || MayMissAcknowledgedWrite(command, args)
            || gate.WouldGetReadOnly(command);
    }

    private bool DependsOnUsers(Command command, CommandArgs args, AccessVerdict access)
    {
        // An allowed local command waits if it logs in (AUTH), or reaches beyond its connection (MONITOR).
        if (access == AccessVerdict.Allowed)
        {
            return command is LocalCommand local && !IsQueuedTime(local)
                && (barrier.NeedsCurrentUsers(local, args, client.Info) || SetsRequirePass(local, args));
        }

        // The handshake of another node never waits.
        if (command == PeerHandshake.Row)
            return false;

        // NOPERM may always be outdated, but NOAUTH only if an entry could have removed the password.
        return access == AccessVerdict.Denied
            || node.Users.IsReplicated(UserDirectory.DefaultName) || node.Users.MayLosePassword;
    }

    /// <summary>The barrier confirms the client's own login first, and dates its proposal after earlier ones.</summary>
    private static bool SetsRequirePass(LocalCommand command, CommandArgs args)
    {
        for (int i = 2; i < args.Count && command.FullName == "config|set"; i += 2)
        {
            if (args.Is(i, "requirepass"u8))
                return true;
        }

        return false;
    }

    /// <summary>Applications send TIME in transactions, whose permissions are checked again when they run.</summary>
    private bool IsQueuedTime(LocalCommand command) => command.Role == LocalRole.Time && client.Transaction.IsOpen;

    /// <summary>
    /// Whether a local command must see all acknowledged writes (as SAVE must, but not a plain INFO), and this node may
    /// lack one. Even a leader may (MayTrailFollower), because a follower can commit and acknowledge a write first.
    /// </summary>
    private bool MayMissAcknowledgedWrite(Command command, CommandArgs args)
    {
        if (command is not LocalCommand local || !local.NeedsAllWrites(args))
            return false;

        // At a follower, only commands that save or show the data wait, such as SAVE and INFO keyspace. The others stay
        // prompt, for diagnosing its lag.
        return node.Group.MayTrailFollower || (local.WaitsAtFollowers && node.Group.IsFollower);
    }

    private bool MayMissLoggedState(Command command, CommandArgs args) =>
        command is LocalCommand local
        && (node.Group.IsFollower || node.Group.IsReplayingLog)
        && !client.Transaction.IsOpen // inside MULTI, the reply is only QUEUED
        && (local.Role == LocalRole.GetOptions
            ? AsksForGroupOption(args) : node.Handlers.NeedsReplayedLog(command, args));

    /// <summary>
    /// A client that gets messages or invalidations takes the reply to PING as proof that it has received those of all
    /// acknowledged writes.
    /// </summary>
    private bool IsPingOfSubscriber(Command command) =>
        command is LocalCommand { Role: LocalRole.Ping }
        && client.Info.ModulePort is null // a module's own port, such as Sentinel's, has no such messages
        && !client.Transaction.IsOpen // inside MULTI, the reply is only QUEUED
        && ReceivesMessagesOfWrites;

    private bool AsksForGroupOption(CommandArgs configGet)
    {
        // The patterns follow the two words CONFIG GET.
        for (int i = 2; i < configGet.Count; i++)
        {
            if (node.Options.Table.MatchesGroupOption([ByteText.Decode(configGet[i])]))
                return true;
        }

        return false;
    }
}
