using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Takes over a connection that has become a replica's, until it ends.</summary>
internal delegate Task ReplicaHandler(Transport transport);

/// <summary>Where modules take part in the life of client connections. Complete before the node starts.</summary>
internal sealed class ConnectionHooks
{
    /// <summary>Ports that the node listens on in addition to its own.</summary>
    public List<IModulePort> Ports { get; } = [];

    /// <summary>
    /// Returns an error reply that refuses an authorized request, or null. It runs on a network thread, and may be
    /// skipped for plain data commands (<see cref="RequestClassifier.IsPlain"/>).
    /// </summary>
    public Func<ClientConnection, Command, CommandArgs, byte[]?>? CheckRequest { get; set; }

    /// <summary>Called on the apply thread after a MOVED reply was queued for a client.</summary>
    public Action<ClientConnection>? Moved { get; set; }
}

/// <summary>A port on which the node acts as a different kind of server, with no data and no role.</summary>
internal interface IModulePort
{
    /// <summary>The port. It uses TLS only if the node has no plain port.</summary>
    int Number { get; }

    /// <summary>The mode that HELLO and INFO report.</summary>
    string Mode { get; }

    CommandTable Commands { get; }

    /// <summary>Its pub/sub channels, which are local to the node and separate from the applications'.</summary>
    Channels Channels { get; }

    /// <summary>Selects and extends the INFO sections that follow "server".</summary>
    IEnumerable<InfoSection> InfoSections(IEnumerable<InfoSection> standard);

    /// <summary>Writes the reply to ROLE.</summary>
    void WriteRole(RespWriter reply);
}
