using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// One connection's Raft read barrier for requests that this node decides without the log: logins, permission errors,
/// and commands about the node, such as INFO. Such a request waits until this node has applied every acknowledged ACL
/// change; otherwise a lagging node could accept an old password. Network thread only.
/// </summary>
/// <remarks>
/// <para>
/// Accepted reads and writes need no barrier, because their permissions are checked again when they are applied
/// (<see cref="ApplyTimeAclCheck"/>). An OOM error does wait for the barrier, because deletions that this node has not
/// applied yet may have freed memory.
/// </para>
/// <para>One barrier covers all requests that were received before it began.</para>
/// <para>
/// Without a leader the barrier is skipped, and the node uses the users that it has. Operators and other nodes must be
/// able to log in during an outage. <see cref="LoginGuard"/> keeps a revoked password from the data then.
/// </para>
/// </remarks>
internal sealed class RequestBarrier(ServerOptions options, IGroupView group, IReadBarrier readBarrier)
{
    /// <summary>The conditions in which no barrier can pass, even with a leader.</summary>
    public const NodeCondition Obstacles = NodeCondition.NotUp | NodeCondition.Busy;

    // A position in the client's input. Requests that end at or before it were sent before the last barrier began, so
    // they need no new barrier.
    private long _coveredBytes;
    private long _requestEnd;

    /// <summary>Whether the next barrier waits for a new leader, instead of failing with the old one.</summary>
    public bool SurvivesElection { get; set; }

    /// <summary>Where the current request ends, in bytes from the start of the client's input.</summary>
    public long RequestEnd { get => _requestEnd; set => _requestEnd = value; }

    /// <summary>Whether no earlier barrier covers the current request, and a new one can pass now.</summary>
    public bool IsDue => _requestEnd > _coveredBytes && CanPass;

    /// <summary>Like IsDue, but also for a request that an earlier barrier covers.</summary>
    public bool CanPass => !group.Is(Obstacles | NodeCondition.NoLeader);

    /// <summary>
    /// Like IsDue, but this node need not know a leader. It is for a PING that also fetches invalidations (CLIENT
    /// TRACKING) from other nodes, which may have one.
    /// </summary>
    public bool IsDueWithoutLeader => _requestEnd > _coveredBytes && !group.Is(NodeCondition.Busy);

    /// <summary>How much input had arrived when the last barrier that has passed began; -1 if none has.</summary>
    public long PassedBytes { get; private set; } = -1;

    /// <summary>Whether an accepted local command must be checked against the latest users.</summary>
    public bool NeedsCurrentUsers(LocalCommand command, CommandArgs args, ClientInfo info)
    {
        Affinity.Require(ThreadRole.Network);
        if (command.Role is LocalRole.Auth or LocalRole.Hello)
            return IsClientLogin(args, isHello: command.Role == LocalRole.Hello);

        // Requests from other nodes are exempt.
        return ReachesBeyondConnection(command) && info.PeerUser is null
            && command != PeerHandshake.Row && !IsClusterUser(info.User);
    }

    /// <summary>Whether this is AUTH with the credentials with which nodes log in to each other.</summary>
    public bool IsPeerLogin(Command command, CommandArgs args) =>
        command is LocalCommand { Role: LocalRole.Auth } && !IsClientLogin(args, isHello: false);

    /// <summary>
    /// Completes when this node has applied all acknowledged writes, or when the read barrier fails or times out.
    /// </summary>
    /// <param name="received">Bytes that the client has sent so far.</param>
    /// <returns>True if the barrier has passed, or was skipped because no leader is known.</returns>
    public async Task<bool> WaitAsync(long received)
    {
        _coveredBytes = received;
        Completion<bool> ended = new();
        if (SurvivesElection)
            readBarrier.BeginAcrossElections(hasPassed => ended.TrySetResult(hasPassed));
        else if (!readBarrier.TryBegin(hasPassed => ended.TrySetResult(hasPassed)))
            return true;

        SurvivesElection = false;
        Task<bool> passed = ended.Task.WaitAsync(options.Raft.ForwardingTimeout, Platform.Time);
        await ((Task)passed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (passed is not { IsCompletedSuccessfully: true, Result: true })
            return false;

        if (!group.Is(NodeCondition.NotUp))
            PassedBytes = received;

        return true;
    }

    /// <summary>
    /// Whether a command concerns more than its own connection, as MONITOR and CLIENT TRACKING (Observe) do.
    /// Subscriptions are left out, because their permissions are checked again at their position in the log.
    /// </summary>
    private static bool ReachesBeyondConnection(LocalCommand command) => command.Subscription is null
        && (command.Has(CommandFlags.Admin) || command.Role == LocalRole.Observe
            || (command.Categories & (AclCategories.Connection | AclCategories.Transaction)) == 0);

    /// <summary>
    /// Whether AUTH or HELLO has credentials other than those of raft.cluster-user, the account with which nodes log in
    /// to each other. A peer's login must not wait, because the barrier itself needs the connections between peers.
    /// </summary>
    private bool IsClientLogin(CommandArgs args, bool isHello)
    {
        // The password follows the user. "AUTH password" names no user, so its userIndex is 0, the word AUTH.
        int userIndex = isHello ? FindUserInHello(args) : args.Count - 2;
        bool hasPassword = userIndex + 1 < args.Count;
        if (!hasPassword)
            return false;

        ReadOnlySpan<byte> name = userIndex == 0 ? "default"u8 : args[userIndex];
        bool isPeerLogin = options.PeerCredentials is { } login
            && name.SequenceEqual(ByteText.Encode(options.Raft.ClusterUser))
            && AclPassword.AreEqual(args[userIndex + 1], ByteText.Encode(login.Password));
        return !isPeerLogin;
    }

    /// <summary>
    /// The index of the user name in "HELLO version ... AUTH user password". Without AUTH, the index is that of the
    /// last argument or beyond.
    /// </summary>
    private static int FindUserInHello(CommandArgs args)
    {
        int userIndex = 3;
        while (userIndex + 1 < args.Count && !args.Is(userIndex - 1, "auth"u8))
            userIndex++;

        return userIndex;
    }

    /// <summary>
    /// Whether this is raft.cluster-user. Its commands form and repair the cluster, so they never wait for a barrier.
    /// </summary>
    private bool IsClusterUser(AclUser user) => user.Name == options.Raft.ClusterUser;
}
