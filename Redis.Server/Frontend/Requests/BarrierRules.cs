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
/// one that would get READONLY           REPLICAOF NO ONE
/// CONFIG GET of a group's option        a CONFIG SET
/// PING of a subscriber                  a write whose message must precede the reply
/// a LocalCommand that saves the data    any acknowledged write
/// </code>
/// </remarks>
internal readonly struct BarrierRules(PipelineContext node, ClientConnection client, RequestBarrier barrier, Gate gate)
{
    // Whether another client's CLIENT TRACKING sends its invalidations to this one.
    private bool IsRedirectTarget => client.FetchInvalidationsAsync is not null;

    private bool ReceivesMessagesOfWrites =>
        client.Requests.Tracking is not null || client.ApplySide.Subscriptions.Total > 0 || IsRedirectTarget;

    /// <summary>
    /// Whether the request needs the current state, and a barrier is due. None is due if an earlier barrier covers the
    /// request, or if none can complete now, as without a leader.
    /// </summary>
    public bool MustWait(Command command, CommandArgs args, AccessVerdict access)
    {
        if (!NeedsCurrentState(command, args, access))
            return false;

        // Invalidations are fetched from other nodes, which may know a leader even if this node does not.
        bool fetchesInvalidations = command is LocalCommand { Role: LocalRole.Ping } && IsRedirectTarget;
        return fetchesInvalidations ? barrier.IsDueWithoutLeader : barrier.IsDue;
    }

    /// <summary>Whether a change that this node has not applied yet could alter the answer that it gives.</summary>
    private bool NeedsCurrentState(Command command, CommandArgs args, AccessVerdict access)
    {
        bool needsUsers = NeedsCurrentUsers(command, args, access) && node.Users.AreReplicated(node.Status);
        if (access == AccessVerdict.NeedsAuth)
            return needsUsers;

        bool dependsOnState = needsUsers || gate.MayLackMemory(command) || ShowsReplicatedState(command, args);
        bool mayMissChange = MayMissAcknowledgedWrite(command, args) || gate.WouldGetReadOnly(command);
        return dependsOnState || mayMissChange;
    }

    private bool NeedsCurrentUsers(Command command, CommandArgs args, AccessVerdict access)
    {
        if (access == AccessVerdict.Allowed)
            return command is LocalCommand local && barrier.NeedsCurrentUsers(local, args, client.Session);

        // The handshake of another node never waits.
        if (command == PeerHandshake.Row)
            return false;

        // NOPERM may always be outdated, but NOAUTH only if the default user is replicated.
        return access == AccessVerdict.Denied || node.Users.Replicated.TryFind(UserDirectory.DefaultName, out _);
    }

    /// <summary>
    /// Whether a local command must see all acknowledged writes, and this node may lack one. Even a leader may, because
    /// a follower can commit and acknowledge a write first.
    /// </summary>
    private bool MayMissAcknowledgedWrite(Command command, CommandArgs args)
    {
        if (command is not LocalCommand local || !local.NeedsAllWrites(args))
            return false;

        // At a follower, commands that save or show the data wait. The others stay prompt, for diagnosing its lag.
        return node.Group.MayTrailFollower || (local.WaitsAtFollowers && node.Group.IsFollower);
    }

    /// <summary>
    /// Whether a local command shows what another node may just have changed, such as an option of the whole group. One
    /// barrier serves a whole pipeline, so clients that connect with a login and several CONFIG GETs wait once.
    /// </summary>
    private bool ShowsReplicatedState(Command command, CommandArgs args)
    {
        bool isConfigGet = command is LocalCommand { Role: LocalRole.GetOptions };
        if (isConfigGet && node.Group.IsFollower && !client.Transaction.IsOpen && AsksForGroupOption(args))
            return true;

        // A client that gets push messages takes the reply to PING as proof that it has received the messages of all
        // acknowledged writes. A module's own port, such as Sentinel's, has no such messages.
        if (command is LocalCommand { Role: LocalRole.Ping } && client.Session.ModulePort is null
            && !client.Transaction.IsOpen)
        {
            return ReceivesMessagesOfWrites;
        }

        return command is LocalCommand { ReadsReplicatedState: true };
    }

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
