using System.Diagnostics;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// A client that is connected to another node, as the leader sees it: one session of a proxy connection. Each reply
/// goes back under the number of its request.
/// </summary>
internal sealed class ProxiedClient : IRequester
{
    private readonly long _session;

    /// <param name="session">Its number on the connection.</param>
    /// <param name="node">host:port of the client's node.</param>
    /// <param name="output">The way to that node.</param>
    /// <param name="services">Of this node.</param>
    /// <param name="isAskedAgain">Whether that node asks again what is refused for now.</param>
    public ProxiedClient(long session, string node, SendQueue output, ClientServices services, bool isAskedAgain)
    {
        _session = session;
        Services = services;
        Address = node;
        Requests = new RequestStream(this, output) { StopsAtRefusal = isAskedAgain };
    }

    public ClientServices Services { get; }

    public RequestStream Requests { get; }

    /// <summary>That of the client's node.</summary>
    public string Address { get; }

    public string Name => "";

    public string UserName { get; private set; } = UserDirectory.DefaultName;

    public ClientLogin? Login => null;

    /// <summary>A node that no longer leads refuses such requests instead of passing them on again.</summary>
    public bool IsProxied => true;

    public ISubscriber? Subscriber => null;

    public void Respond(RespWriter reply) =>
        ProxyCodec.WriteReply(Requests.Output, _session, Requests.Taken + 1, reply);

    public bool MayReceive(long bytes) =>
        Requests.Output.Waiting + bytes <= Services.Options.OutputBufferLimits.Normal.MostAtOnce;

    /// <summary>Answers an error, because all clients of that node share the connection.</summary>
    public void CutOff(bool lacksMemory)
    {
        using RespWriter reply = new();
        reply.Error(lacksMemory ? "ERR the leader has no memory for the reply"u8
            : "ERR the reply exceeds client-output-buffer-limit of the leader"u8);
        Respond(reply);
    }

    public bool ExecuteLocal(ClientRequest request, RespWriter reply) =>
        throw new UnreachableException("Local commands run on the client's own node.");

    /// <summary>
    /// Leaves a gap for what the client's own node answers, which that fills (<see cref="LocalParts"/>). A follower of
    /// release 0.2.0 does not fill the gap of WAIT.
    /// </summary>
    public void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply)
    {
        if (!Requests.StopsAtRefusal && WaitCommands.Rows.Contains(command))
            reply.Raw(ProxyInlet.NoWait);
        else
            reply.Null();
    }

    /// <summary>The client is authenticated as this user, and wants its replies in this version of RESP.</summary>
    public void Identify(string userName, int protocolVersion)
    {
        // Its node lets nothing follow a HELLO or AUTH before all is answered: no reply under way is concerned.
        UserName = userName;
        Requests.ProtocolVersion = protocolVersion;
    }

    /// <summary>Never happens: its leader is this node.</summary>
    public void LoseLeader()
    {
    }

    public void Answered()
    {
    }

    /// <summary>Its own node does not see what the leader refuses: it stands in the leader's log.</summary>
    public void Denied(AclReason reason, AclContext context, string what) => Services.AclLog.Add(
        new AclLogEntry(reason, context, what, UserName, $"addr={Address} name={Name} user={UserName}"));
}
