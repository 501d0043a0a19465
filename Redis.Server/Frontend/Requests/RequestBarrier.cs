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
/// <para>
/// A command's row may also require the barrier: see <see cref="LocalCommand.NeedsAllWrites"/>. A command with
/// <see cref="LocalCommand.AwaitedClientAt"/> waits for another client's requests instead.
/// </para>
/// <para>
/// Without a leader the barrier is skipped, and the node uses the users that it has. Operators and other nodes must be
/// able to log in during an outage.
/// </para>
/// </remarks>
internal sealed class RequestBarrier(ServerOptions options, Scripts scripts, IGroupView group, IReadBarrier readBarrier,
    NodeStatus nodeStatus)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(1);

    // A position in the client's input. Requests that end at or before it were sent before the last barrier began, so
    // they need no new barrier.
    private long _coveredBytes;
    private long _requestEnd;

    // The client that the next wait is for, and the end of the last request that has had such a wait.
    private ClientConnection? _awaitedClient;
    private long _awaitedThrough;

    /// <summary>Whether the next wait is for another client (see <see cref="Awaits"/>).</summary>
    public bool IsForClient => _awaitedClient is not null;

    /// <summary>Whether this request is decided by this node alone, from the users that it knows.</summary>
    public bool IsDecidedLocally(LocalCommand command, CommandArgs args, ClientSession session)
    {
        Affinity.Require(ThreadRole.Network);
        if (command.Role is LocalRole.Auth or LocalRole.Hello)
            return IsClientLogin(args, isHello: command.Role == LocalRole.Hello);

        // Requests from other nodes are exempt. PeerUser is set on a connection that has logged in as a node.
        return ReachesBeyondConnection(command) && session.PeerUser is null
            && command != PeerHandshake.Row && !IsClusterUser(session.User);
    }

    /// <summary>Records where the next request ends in the client's input.</summary>
    public void SetRequestEnd(long end) => _requestEnd = end;

    /// <summary>
    /// Whether the current request can wait for a barrier. False if an earlier barrier already covers it, or if none
    /// can complete now: the node is not serving, there is no leader, or a long script blocks the apply thread.
    /// </summary>
    public bool IsDue => IsDueWithoutLeader && nodeStatus.State == NodeState.Up && group.State.Leader != 0;

    /// <summary>
    /// Like IsDue, but this node need not know a leader. It is for a request that also fetches invalidations from other
    /// nodes, which may have one.
    /// </summary>
    public bool IsDueWithoutLeader => _requestEnd > _coveredBytes && scripts.Monitor.BusyError is null;

    /// <summary>
    /// Whether the current request must wait, because a command that has arrived from another client may yet block.
    /// Redis would have run that command already. If so, the client is recorded for WaitForClientAsync. A request waits
    /// only once.
    /// </summary>
    public bool Awaits(ClientConnection other)
    {
        if (_requestEnd <= _awaitedThrough || scripts.Monitor.BusyError is not null
            || !MayYetBlock(other, other.Socket.BytesReceived))
        {
            return false;
        }

        _awaitedClient = other;
        _awaitedThrough = _requestEnd;
        return true;
    }

    /// <summary>
    /// Completes when the requests of the client that Awaits recorded have blocked or run, or after an
    /// election timeout.
    /// </summary>
    public async Task WaitForClientAsync()
    {
        ClientConnection other = _awaitedClient!;
        _awaitedClient = null;
        long received = other.Socket.BytesReceived;
        long deadline = Platform.TickCount + (long)options.Raft.ElectionTimeout.TotalMilliseconds;
        do
            await Platform.Delay(PollInterval).ConfigureAwait(false);
        while (MayYetBlock(other, received) && Platform.TickCount < deadline);
    }

    /// <summary>
    /// Completes when this node has applied all acknowledged ACL changes, or when the read barrier fails or times out.
    /// </summary>
    /// <param name="received">Bytes that the client has sent so far.</param>
    /// <returns>False if a barrier has begun, and has not passed.</returns>
    public async Task<bool> WaitAsync(long received)
    {
        _coveredBytes = received;
        Completion<bool> ended = new();
        if (!readBarrier.TryBegin(hasPassed => ended.TrySetResult(hasPassed)))
            return true;

        Task<bool> passed = ended.Task.WaitAsync(options.Raft.ProxyResponseTimeout, Platform.Time);
        await ((Task)passed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return passed is { IsCompletedSuccessfully: true, Result: true };
    }

    /// <summary>
    /// Whether a client's input, up to a position, may hold a blocking command whose log entry is not known yet. Such a
    /// command has been forwarded to the leader, or waits for the replies to the client's earlier requests.
    /// </summary>
    private static bool MayYetBlock(ClientConnection client, long received)
    {
        RequestQueue requests = client.Requests;
        if (requests.UnblockableEntry is not null || requests.Blocking.Wait is not null)
            return false;

        long parsed = client.Socket.BytesReceived - client.Socket.Length;
        if (requests.Newest is { MayBlock: true, State: var state })
        {
            bool arrivedLater = parsed > received;
            return state == RequestState.Proposed && !arrivedLater;
        }

        // Unparsed input may hold a blocking command too. It counts if the client is about to submit it.
        bool hasUnparsedInput = parsed < received;
        return hasUnparsedInput
            && ((client.WaitsFor is WaitReason.Replies or WaitReason.Turn) || requests.IsSubmitting);
    }

    /// <summary>
    /// Whether a command concerns more than its own connection. A subscription is checked again at its position in the
    /// log.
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
        // In "AUTH [user] password", the index is 0 if there is no user name.
        int userIndex = isHello ? FindUserInHello(args) : args.Count - 2;
        bool hasPassword = userIndex + 1 < args.Count;
        if (!hasPassword)
            return false;

        ReadOnlySpan<byte> name = userIndex == 0 ? "default"u8 : args[userIndex];
        return options.PeerCredentials is not { } login
            || !name.SequenceEqual(ByteText.Encode(options.Raft.ClusterUser))
            || !AclPassword.AreEqual(args[userIndex + 1], ByteText.Encode(login.Password));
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
