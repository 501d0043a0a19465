using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// A read barrier for requests that this node decides without the log: logins, permission errors, administrative
/// commands and subscriptions. Such a request waits until this node has applied every acknowledged ACL change;
/// otherwise a lagging node could accept an old password. Accepted reads and writes need no barrier, because they are
/// checked again in log order (<see cref="OrderedRights"/>). An OOM error waits for the barrier too, because
/// acknowledged deletions may have freed memory. Network thread only.
/// </summary>
/// <remarks>
/// Without a leader there is no barrier, and the node uses the users that it has. Operators and other nodes must be
/// able to log in during an outage.
/// </remarks>
internal sealed class UserBarrier(ClientServices services)
{
    // Requests that end at or before this position in the client's input were sent before the last barrier began, so
    // they need no new one.
    private long _coveredBytes;
    private long _requestEnd;

    /// <summary>
    /// Whether the request that <see cref="Gate"/> has just checked needs a barrier, and must be checked again
    /// afterwards.
    /// </summary>
    public bool IsRequested { get; private set; }

    /// <summary>Whether this request is decided by this node alone, from the users that it knows.</summary>
    public bool IsDecidedLocally(LocalCommand command, CommandArgs args, ClientSession session)
    {
        if (command.Name is "auth" or "hello")
            return IsClientLogin(args);

        return (command.Has(CommandFlags.Admin) || command.Has(CommandFlags.PubSub)) && session.PeerUser is null
            && command != ConnectionCommands.Peer && !IsClusterUser(session.User);
    }

    /// <summary>Records where the next request ends in the client's input.</summary>
    public void SetRequestEnd(long end) => _requestEnd = end;

    /// <summary>Requests a barrier for the current request; false if the request must be decided without one.</summary>
    public bool TryRequest()
    {
        IConsensus consensus = services.Host.Consensus;
        return IsRequested = _requestEnd > _coveredBytes
            && services.Host.Admission.State == NodeState.Up && consensus.State.Leader != 0
            && services.Scripts.Monitor.BusyError is null;
    }

    /// <summary>
    /// Completes when this node has applied all acknowledged ACL changes, or when the read barrier fails or times out.
    /// </summary>
    /// <param name="received">Bytes that the client has sent so far.</param>
    public async Task WaitAsync(long received)
    {
        (IsRequested, _coveredBytes) = (false, received);
        Completion passed = new();
        if (services.Host.Consensus.ReadBarrier(_ => passed.TrySetResult()))
        {
            await passed.Task.WaitAsync(services.Options.Raft.ProxyResponseTimeout, Platform.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// Whether AUTH or HELLO has credentials other than those of raft.cluster-user. A peer's login must not wait,
    /// because the barrier itself needs the connections between peers.
    /// </summary>
    private bool IsClientLogin(CommandArgs args)
    {
        int user = args.Is(0, "hello"u8) ? 3 : args.Count - 2;
        if (args.Is(0, "hello"u8))
        {
            while (user + 1 < args.Count && !args.Is(user - 1, "auth"u8))
                user++;
        }

        if (user + 1 >= args.Count)
            return false;

        ReadOnlySpan<byte> name = user == 0 ? "default"u8 : args[user];
        return services.Options.PeerCredentials is not { } login
            || !name.SequenceEqual(ByteText.Encode(services.Options.Raft.ClusterUser))
            || !AclPassword.AreEqual(args[user + 1], ByteText.Encode(login.Password));
    }

    /// <summary>
    /// Whether this is raft.cluster-user. Its commands form and repair the cluster, so they never wait for a barrier.
    /// </summary>
    private bool IsClusterUser(AclUser user) => user.Name == services.Options.Raft.ClusterUser;
}
