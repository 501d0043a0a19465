using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// A read barrier for decisions that are final on arrival: a login, a refusal, an administrative command, a
/// subscription. The request waits until this node has applied every acknowledged change of users. Accepted reads and
/// writes need no barrier, because they are checked again in log order (<see cref="OrderedRights"/>). An OOM refusal
/// waits in the same way, for acknowledged deletions. Network thread only.
/// </summary>
/// <remarks>
/// Without a leader the node decides by what it knows, because operators and other nodes must be able to log in then.
/// </remarks>
internal sealed class UserBarrier(ClientServices services)
{
    // Requests that end at or before this position in the client's input were sent before the last barrier began.
    private long _coveredBytes;
    private long _position;

    /// <summary>
    /// Whether the request that was just offered to the gate has to be offered again after the barrier.
    /// </summary>
    public bool IsRequested { get; private set; }

    /// <summary>Whether this request is decided by this node alone, from the users that it knows.</summary>
    public bool IsDecidedLocally(LocalCommand command, CommandArgs args, ClientSession session)
    {
        if (command.Name is "auth" or "hello")
            return IsClientLogin(args);

        return (command.Has(CommandFlags.Admin) || command.Has(CommandFlags.PubSub)) && session.Node is null
            && command != ConnectionCommands.Peer && !IsNodesUser(session.User);
    }

    /// <summary>Records where the next request ends in the client's input.</summary>
    public void Offer(long end) => _position = end;

    /// <summary>Asks for a barrier before the request; false if it is to be decided now.</summary>
    public bool TryRequest()
    {
        IConsensus consensus = services.Host.Consensus;
        return IsRequested = _position > _coveredBytes
            && services.Host.Admission.State == NodeState.Up && consensus.State.Leader != 0
            && services.Scripts.Monitor.BusyError is null;
    }

    /// <summary>Completes when the users are current, or when the leader does not confirm that in time.</summary>
    /// <param name="received">Bytes that the client has sent so far.</param>
    public async Task PassAsync(long received)
    {
        (IsRequested, _coveredBytes) = (false, received);
        Completion passed = new();
        if (services.Host.Consensus.ReadBarrier(_ => passed.TrySetResult()))
        {
            await passed.Task.WaitAsync(services.Options.Raft.ProxyResponseTimeout, Platform.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>The login of nodes never waits: a barrier needs the links that it opens.</summary>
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

    /// <summary>The commands by which nodes form and repair a cluster never wait either.</summary>
    private bool IsNodesUser(AclUser user) => user.Name == services.Options.Raft.ClusterUser;
}
