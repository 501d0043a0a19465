using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>Whether the handler of a node-local command, such as CONFIG, has written its reply.</summary>
internal enum LocalResult
{
    Replied,

    /// <summary>The reply follows through <see cref="ClientConnection.Complete"/>.</summary>
    Deferred,
}

/// <summary>Whether a blocked client can still receive its reply.</summary>
internal enum ClientPresence : byte
{
    Present,

    /// <summary>It is not known yet, for example because the client's node has not answered a probe.</summary>
    Pending,

    Gone,
}

/// <summary>
/// The client whose requests a <see cref="RequestQueue"/> queues. It is either connected to this node, or connected to
/// another node that relays its requests (a relayed session). Called on the apply thread.
/// </summary>
internal interface IRequester : IDenialObserver
{
    /// <summary>host:port, or the Unix socket's path with :0.</summary>
    string Address { get; }

    /// <summary>The name from CLIENT SETNAME; empty if there is none.</summary>
    string Name { get; }

    /// <summary>The ACL user that the client is logged in as.</summary>
    string UserName { get; }

    /// <summary>The client's credentials; null for a relayed session.</summary>
    ClientLogin? Login { get; }

    /// <summary>Whether the client is connected to another node, which relays its requests.</summary>
    bool IsRelayed { get; }

    /// <summary>Receives push messages; null for a relayed session, whose own node sends them.</summary>
    ISubscriber? Subscriber { get; }

    /// <summary>Runs a command that bypasses the log, such as CLIENT or CONFIG, and writes its reply.</summary>
    LocalResult ExecuteLocal(ClientRequest request, RespWriter reply);

    /// <summary>Runs a local command that was queued by MULTI.</summary>
    void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply);

    /// <summary>
    /// Checks that a blocked client still waits, so that no element is popped for one that has left. A relayed session
    /// asks the client's node, and returns Pending meanwhile. <c>waiter</c> is the blocked command's log entry.
    /// </summary>
    ClientPresence Probe(EntryPosition waiter) => ClientPresence.Present;

    /// <summary>Whether the output limit allows a reply of this length.</summary>
    bool MayReceive(long bytes);

    /// <summary>
    /// Called instead of <see cref="Respond"/> if a reply is too large. A client of this node is disconnected, and a
    /// relayed session gets an error.
    /// </summary>
    /// <param name="lacksMemory">True if memory ran out; false if the reply exceeded the output limit.</param>
    void CutOff(bool lacksMemory);

    /// <summary>
    /// Queues the reply to the client's oldest unanswered request. The caller clears the writer before its next use.
    /// </summary>
    void Respond(RespWriter reply);

    /// <summary>Called after each request has been answered and removed from the queue.</summary>
    void OnAnswered();
}
