using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Serves a connection after SYNC or PSYNC has made it a replication stream. Completes when the connection ends.
/// </summary>
internal delegate Task ReplicaHandler(Transport transport);

/// <summary>
/// The hooks through which modules extend client connections. All hooks must be set before the node starts.
/// </summary>
internal sealed class ConnectionHooks
{
    /// <summary>Ports that the node listens on in addition to its own.</summary>
    public List<IModulePort> Ports { get; } = [];

    /// <summary>
    /// Returns an error reply that refuses an authorized request, or null. It runs on a network thread, and may be
    /// skipped for ordinary reads and writes of keys (<see cref="RequestClassifier.IsPlain"/>).
    /// </summary>
    public Func<ClientConnection, Command, CommandArgs, byte[]?>? CheckRequest { get; set; }

    /// <summary>Called on the apply thread after a MOVED reply was queued for a client.</summary>
    public Action<ClientConnection>? Moved { get; set; }
}

/// <summary>
/// An extra port on which the node acts as a different kind of server, such as a Redis Sentinel. That server has its
/// own commands, holds no data, and is neither master nor replica.
/// </summary>
internal interface IModulePort
{
    /// <summary>The port number. The port uses TLS only if the node has no unencrypted client port.</summary>
    int Number { get; }

    /// <summary>The mode that HELLO and INFO report.</summary>
    string Mode { get; }

    CommandTable Commands { get; }

    /// <summary>
    /// The port's pub/sub channels. They are local to the node, and separate from the channels of the normal port.
    /// </summary>
    Channels Channels { get; }

    /// <summary>Whether the command with this full name needs neither a login nor a permission.</summary>
    bool IsPublic(string command);

    /// <summary>Selects and extends the INFO sections that follow "server".</summary>
    IEnumerable<InfoSection> InfoSections(IEnumerable<InfoSection> standard);

    /// <summary>Writes the reply to ROLE.</summary>
    void WriteRole(RespWriter reply);
}
