using System.Diagnostics;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Stands in for a client that is connected to a node of another shard group. That node relays the requests of many
/// clients here over one relay connection, on which a circuit id identifies each client.
/// </summary>
internal sealed class RelayedClient : IRequester
{
    private readonly long _circuit;
    private readonly ModuleContext _node;
    private readonly CrossGroupRequests _crossGroup;

    // The sequence number of the last request that changes metadata.
    private long _lastChange;

    // For the rest of the present pipeline. One that began in another circuit may have been refused there.
    private long _slotRevision = RequestFlags.NoSlotRevision;

    // The last probe: the blocked command's entry, the tick count of its timeout, and whether it was answered.
    private (EntryPosition Waiter, long Deadline, bool IsAnswered) _probe;

    public RelayedClient(
        long circuit, string address, SendQueue output, ModuleContext node, CrossGroupRequests crossGroup)
    {
        _circuit = circuit;
        _node = node;
        _crossGroup = crossGroup;
        Address = address;
        Requests = new RequestQueue(this, output) { StopsAtRefusal = true };
    }

    public RequestQueue Requests { get; }

    /// <summary>The address of the client's node.</summary>
    public string Address { get; }

    public string Name => "";

    public string UserName { get; private set; } = UserDirectory.DefaultName;

    public ClientLogin? Login => null;

    /// <summary>A relayed request is never relayed a second time.</summary>
    public bool IsRelayed => true;

    public ISubscriber? Subscriber => null;

    /// <summary>
    /// Returns false if the request changes metadata, and the sender's group has been removed from the cluster. Call it
    /// just before the request is added to Requests: it records the number that a change will get there, so that
    /// Respond can check the group again.
    /// </summary>
    public bool TryAdmit(in RelayedRequest request)
    {
        if ((request.Traits & RelayTraits.Writes) == 0 || !_crossGroup.ChangesMetadata(request.Bytes.Span))
            return true;

        Volatile.Write(ref _lastChange, Requests.LastStaged + 1);
        return _crossGroup.IsSenderMember;
    }

    /// <summary>
    /// Returns the <see cref="RequestFlags.SlotRevision"/> for the client's next request. Its node repeats refused
    /// requests one at a time, so after a refusal for a slot, the rest of the pipeline must be refused too.
    /// </summary>
    public long NextSlotRevision(in RelayedRequest request)
    {
        bool begins = (request.Traits & RelayTraits.BeginsPipeline) != 0;
        if (!begins && (request.Traits & RelayTraits.ContinuesPipeline) == 0)
            return 0;

        long own = begins ? 0 : _slotRevision;
        if (begins)
            _slotRevision = _crossGroup.SlotRevision;
        if (_crossGroup.MayBeRedirected(request.Bytes.Span))
            _slotRevision = RequestFlags.NoSlotRevision;

        return own;
    }

    public void Respond(RespWriter reply)
    {
        // The sender's group may have been removed after its metadata change was admitted. That group may then never
        // receive the change, so reply with an error instead of a success. Only the last change's number is kept, so
        // every request up to it is treated as a change.
        long number = Requests.LastAnswered + 1;
        if (number <= Volatile.Read(ref _lastChange) && !_crossGroup.IsSenderMember
            && reply.Head is not [(byte)'-', ..])
        {
            using RespWriter error = new();
            error.Error(CrossGroupRequests.RemovedError);
            RelayCodec.WriteReply(Requests.Output, _circuit, number, error);
            return;
        }

        RelayCodec.WriteReply(Requests.Output, _circuit, number, reply);
    }

    /// <summary>
    /// Finds out whether a blocked client still waits, before an element is popped for it. The first call for a blocked
    /// command sends a probe to the client's node. The result is Pending until the answer or the timeout.
    /// </summary>
    public ClientPresence Probe(EntryPosition waiter)
    {
        if (_probe.Waiter != waiter)
        {
            long timeout = (long)_node.Options.Raft.ElectionTimeout.TotalMilliseconds;
            _probe = (waiter, Deadline: Platform.TickCount + timeout, IsAnswered: false);
            RelayCodec.WriteProbe(Requests.Output, _circuit);
            Requests.Output.Flush();
        }

        if (_probe.IsAnswered)
            return ClientPresence.Present;
        return Platform.TickCount < _probe.Deadline ? ClientPresence.Pending : ClientPresence.Gone;
    }

    /// <summary>Called on the apply thread when the client's node has confirmed that the client waits.</summary>
    public void OnProbeAnswered()
    {
        Affinity.Require(ThreadRole.Apply);
        _probe.IsAnswered = true;
        _node.ApplyLoop.Blocked.Reconciler.ClaimSoon();
    }

    public bool MayReceive(long bytes) =>
        Requests.Output.QueuedBytes + bytes <= _node.Options.OutputBufferLimits.Normal.EffectiveHardLimit;

    /// <summary>
    /// Called if a reply exceeds the output limit or the free memory. Sends an error instead of disconnecting, because
    /// other clients share the connection.
    /// </summary>
    public void CutOff(bool lacksMemory)
    {
        using RespWriter reply = new();
        reply.Error(lacksMemory ? "ERR the leader has no memory for the reply"u8
            : "ERR the reply exceeds client-output-buffer-limit of the leader"u8);
        Respond(reply);
    }

    public LocalResult ExecuteLocal(ClientRequest request, RespWriter reply) =>
        throw new UnreachableException("Local commands run on the client's own node.");

    /// <summary>
    /// Writes a null placeholder for a queued command that must run on the client's own node. That node replaces the
    /// placeholder (<see cref="RelayedReplies"/>).
    /// </summary>
    public void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply) => reply.Null();

    /// <summary>Sets the user and the RESP version of the next requests.</summary>
    public void Identify(string userName, int protocolVersion)
    {
        // No reply in flight is affected: the client's node waits for all replies before it runs HELLO or AUTH.
        UserName = userName;
        Requests.ProtocolVersion = protocolVersion;
    }

    public void OnAnswered()
    {
    }

    /// <summary>Logs the denial here, because the client's node only sees an error reply.</summary>
    public void OnDenied(AclReason reason, AclContext context, string what) => _node.Users.Log.Add(
        new AclLogEntry(reason, context, what, UserName, $"addr={Address} name={Name} user={UserName}"));
}
