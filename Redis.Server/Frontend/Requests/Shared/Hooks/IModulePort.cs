using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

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
