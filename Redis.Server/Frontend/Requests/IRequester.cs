namespace Redis.Server.Frontend;

/// <summary>
/// The client behind a <see cref="RequestStream"/>: of this node, or of another one that passes its requests on. On the
/// application's turn.
/// </summary>
internal interface IRequester : IDenialWitness
{
    /// <summary>host:port, or the Unix socket's path with :0.</summary>
    string Address { get; }

    /// <summary>CLIENT SETNAME; empty without.</summary>
    string Name { get; }

    /// <summary>As whom it is authenticated.</summary>
    string UserName { get; }

    /// <summary>How it logged in; null if only the other node knows.</summary>
    ClientLogin? Login { get; }

    /// <summary>Whether it is connected to another node.</summary>
    bool IsProxied { get; }

    /// <summary>Where messages go that it did not ask for; null if the other node sends them.</summary>
    ISubscriber? Subscriber { get; }

    /// <summary>
    /// Runs a local command whose turn has come and writes its reply, or defers it (then answers false).
    /// </summary>
    bool ExecuteLocal(ClientRequest request, RespWriter reply);

    /// <summary>Runs a local command that was queued by MULTI; only the client's own node does.</summary>
    void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply);

    /// <summary>Whether a reply that is being made may have so many bytes.</summary>
    bool MayReceive(long bytes);

    /// <summary>
    /// The reply to the request whose turn it is has become longer than <see cref="MayReceive"/> allows.
    /// </summary>
    /// <param name="lacksMemory">Instead, this node has no memory for it.</param>
    void CutOff(bool lacksMemory);

    /// <summary>Sends the reply to the request whose turn it is, and leaves the writer empty or to be cleared.</summary>
    void Respond(RespWriter reply);

    /// <summary>The leader that had its requests is gone, or does not lead any more: the next replies say so.</summary>
    void LoseLeader();

    /// <summary>A request was answered.</summary>
    void Answered();
}
