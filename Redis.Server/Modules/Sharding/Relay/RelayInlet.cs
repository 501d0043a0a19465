namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The leader's end of a relay connection: it submits the requests that another node relays for its clients. That node
/// belongs to another shard group. Each client has a circuit, and all circuits end with the connection.
/// </summary>
internal sealed class RelayInlet(Transport transport, string address, ModuleContext node) : IPeerReceiver
{
    private readonly CrossGroupRequests _crossGroup = new(node.Engine, ShardState.Of(node.Engine), address,
        () => node.Capacity.RefusesBeforeLog, node.Capacity.Replicas);
    private readonly SendQueue _output = new(transport.Frames, _ => transport.Close());
    private readonly Dictionary<long, RelayedClient> _clients = [];

    // By circuit, the credentials that the client's node has sent and that this node has not accepted yet. They are
    // checked again with each batch of requests, which is refused while they are invalid.
    private readonly Dictionary<long, RemoteLogin> _unverifiedLogins = [];

    // By circuit, the last credentials that this node has accepted.
    private readonly Dictionary<long, RemoteLogin> _acceptedLogins = [];

    private readonly UserHeaders _userHeaders = new(node.Group, node.Status, node.Users);
    private readonly PayloadCommands _commands = new(node.Engine.Table);
    private readonly List<RelayedRequest> _requests = [];

    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        RelayFrame kind = RelayCodec.KindOf(frame);
        switch (kind)
        {
            case RelayFrame.Requests:
                Submit(frame);
                break;
            case RelayFrame.Note:
                (long circuit, RelayNote note) = RelayCodec.ReadNote(frame);
                if (note == RelayNote.Login)
                    LogIn(RelayCodec.ReadLogin(frame));
                else
                    OnNote(circuit, note, RelayCodec.IsAbandonment(frame));

                break;
            default:
                throw new FormatException($"A frame of kind {(byte)kind} on a relay connection.");
        }
    }

    /// <summary>Backpressure: stops reading while too many replies are unsent or too many writes are pending.</summary>
    public ValueTask ReadyAsync() =>
        new(_output.QueuedBytes > RequestQueue.MaxUnsentBytes
            ? _output.WaitUntilEmptyAsync() : node.Submitter.WaitForCapacityAsync());

    public void Disconnected(int from)
    {
        _output.Close();
        foreach (RelayedClient client in _clients.Values)
            End(client.Requests, isAbandoned: true);

        _clients.Clear();
    }

    private void Submit(ReadOnlyMemory<byte> frame)
    {
        (long circuit, int version, string user) = RelayCodec.ReadRequests(frame, _requests);
        RelayedClient client = GetOrAddClient(circuit);

        // Set before IsDraining is read, so that a drain either sees these requests or has them refused.
        client.Requests.IsSubmitting = true;
        if (node.Clients.IsDraining)
            client.Requests.FirstRefusal ??= Refusal.NoLeader; // the sender tries another node

        client.Identify(user, version);
        client.Requests.UserHeader = _userHeaders.ForForwardedRequest(user);
        byte[]? loginError = _unverifiedLogins.Count > 0 ? VerifyLogin(circuit) : null;
        foreach (RelayedRequest request in _requests)
        {
            // A refused request is staged as its error reply, which keeps the replies in order. TryAdmit fails only for
            // a change of users, functions or scripts from a group that was removed from the cluster.
            if (loginError is not null)
                client.Requests.Stage(RequestKind.Reply, command: null, loginError);
            else if (client.TryAdmit(request))
                Stage(client.Requests, request, client.NextSlotRevision(request));
            else
                client.Requests.Stage(RequestKind.Reply, command: null, Refusal.NoCoordinator.Reply);
        }

        node.Submitter.Submit(client.Requests);
        client.Requests.IsSubmitting = false;
    }

    private RelayedClient GetOrAddClient(long circuit)
    {
        if (!_clients.TryGetValue(circuit, out RelayedClient? client))
        {
            client = new RelayedClient(circuit, $"{transport.Remote}", _output, node, _crossGroup);
            _clients.Add(circuit, client);
            node.Clients.AddRelayed(client.Requests);
        }

        return client;
    }

    /// <summary>Checks a login at once, so that the client stays logged in if passwords change later.</summary>
    private void LogIn((long Circuit, RemoteLogin Login) note)
    {
        _unverifiedLogins[note.Circuit] = note.Login;
        _ = VerifyLogin(note.Circuit);
    }

    /// <summary>Returns an error reply if the login is invalid here. A valid login is not checked again.</summary>
    private byte[]? VerifyLogin(long circuit)
    {
        if (!_unverifiedLogins.TryGetValue(circuit, out RemoteLogin? login))
            return null;

        // The client's node sends its present password, which it may have changed before this node.
        bool staysLoggedIn = _acceptedLogins.GetValueOrDefault(circuit)?.DiffersOnlyInPassword(login) == true;
        string? refusal = staysLoggedIn ? null : login.Validate(node.Users);
        if (refusal is null)
        {
            _acceptedLogins[circuit] = login;
            _unverifiedLogins.Remove(circuit);
            return null;
        }

        return AclText.Bytes($"-{refusal}\r\n");
    }

    /// <summary>
    /// Adds a request to its client's next batch. The kind Reply stands for a refused request, whose payload is the
    /// error to send.
    /// </summary>
    private void Stage(RequestQueue queue, RelayedRequest request, long slotRevision)
    {
        WatchSet? execWatches = null;
        if ((request.Traits & RelayTraits.BeginsWatch) != 0)
        {
            Unwatch(queue);
            queue.Watches = new WatchSet();
        }
        else if ((request.Traits & RelayTraits.EndsWatch) != 0)
        {
            execWatches = queue.Watches;
            queue.Watches = null;
        }

        RequestKind kind = (request.Traits & RelayTraits.Writes) != 0 ? RequestKind.Write : RequestKind.Read;
        ReadOnlyMemory<byte> payload = request.Bytes;

        bool releasesToken = (request.Traits & RelayTraits.ReleasesToken) != 0 && node.Capacity.IsOutOfMemory;
        if (_crossGroup.Admit(ref payload, releasesToken, slotRevision) is { } error)
        {
            kind = RequestKind.Reply;
            payload = error;
        }

        ClientRequest staged = queue.Stage(kind, command: null, payload);
        staged.Watches = execWatches;
        staged.MayBlock = (request.Traits & RelayTraits.MayBlock) != 0;
        if (kind != RequestKind.Reply)
            ClassifyForOutage(staged, kind, payload);
    }

    /// <summary>
    /// Decides how the request is treated if the group loses its leader. That depends on the most protective policy
    /// among its commands, and on whether an idempotency token (RAFT.ONCE) makes a retry safe.
    /// </summary>
    private void ClassifyForOutage(ClientRequest staged, RequestKind kind, ReadOnlyMemory<byte> payload)
    {
        // A read has the default policy, Plain.
        OutagePolicy ofCommands = kind == RequestKind.Read ? default : _commands.Aggregate<OutagePolicy>(payload.Span,
            static (most, command, args) => OutageRules.Max(most, OutageRules.PolicyOf(command, args)));
        bool isTransaction = new Envelope(payload.Span).Request is [EntryPayload.Transaction, ..];

        // A token can only lower the policy to Plain, so a plain command is not searched for one.
        staged.HasToken = (ofCommands != OutagePolicy.Plain || isTransaction) && _commands.HasToken(payload.Span);
        staged.Classify(ofCommands, getsNoError: isTransaction);
    }

    /// <summary>
    /// Handles news about a client: it has left, it still waits in a blocking command, or CLIENT UNBLOCK has named it.
    /// </summary>
    private void OnNote(long circuit, RelayNote note, bool isAbandoned)
    {
        if (!_clients.TryGetValue(circuit, out RelayedClient? client))
            return; // the circuit has ended

        switch (note)
        {
            case RelayNote.End:
                _clients.Remove(circuit);
                _acceptedLogins.Remove(circuit);
                _unverifiedLogins.Remove(circuit);
                End(client.Requests, isAbandoned);
                break;
            case RelayNote.Waiting:
                node.ApplyLoop.Post(client.OnProbeAnswered);
                break;
            case RelayNote.TimeOut or RelayNote.Unblock:
                UnblockReason reason = note == RelayNote.TimeOut ? UnblockReason.TimedOut : UnblockReason.Error;
                node.ApplyLoop.Post(() => node.ApplyLoop.Blocked.Unblock(client.Requests, reason));
                break;
            default:
                throw new FormatException($"A note of kind {(byte)note} on a relay connection.");
        }
    }

    /// <summary>
    /// Ends a circuit. If it is abandoned, its client has already received an error or been disconnected, so its
    /// pending writes are not resent to a new leader.
    /// </summary>
    private void End(RequestQueue queue, bool isAbandoned)
    {
        if (isAbandoned)
            queue.Lifecycle.GiveUp();

        queue.Lifecycle.OnInputEnded();
        node.Clients.RemoveRelayed(queue);
        Unwatch(queue);
        node.ApplyLoop.Post(() => node.ApplyLoop.Blocked.Unblock(queue, UnblockReason.Disconnected));
    }

    private void Unwatch(RequestQueue queue)
    {
        if (queue.Watches is { } watches)
        {
            queue.Watches = null;
            node.ApplyLoop.Post(() => node.ApplyLoop.Unwatch(watches));
        }
    }
}
