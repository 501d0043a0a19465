namespace Redis.Server.Proxy;

/// <summary>One link of a <see cref="ProxiedClient"/> to a node, from the dial until it is dropped.</summary>
internal sealed class ClientLink(NodeLink node)
{
    public NodeLink Node => node;

    public ILink Wire => node.Wire;

    public NodeAddress Address => node.Address;

    /// <summary>The node's status at the start of the link. The node must have answered.</summary>
    public ReportedStatus Status => node.Status!;

    /// <summary>Watches the node's process; null until the node has answered on the link.</summary>
    public Probe? Probe { get; set; }

    /// <summary>When the client's settings were restored.</summary>
    public long LinkedAt { get; set; }

    /// <summary>When the node was last known to hold requests back for CLIENT PAUSE.</summary>
    public long SeenPausedAt { get; set; }

    /// <summary>Once this is set, nothing more is sent, and the node has until then to answer what it has.</summary>
    public long? DrainsUntil { get; set; }

    public bool HasEndedOutput { get; private set; }

    public void EndOutput()
    {
        HasEndedOutput = true;
        Wire.EndOutput();
    }
}
