namespace Redis.Server.Proxy;

/// <summary>A node's reply to RAFT.PROXY or RAFT.HEALTH.</summary>
/// <param name="Id">Identifies the node's process; empty for a release that does not know RAFT.PROXY.</param>
/// <param name="NeedsLogin">Whether a new connection must log in.</param>
/// <param name="IsLeader">Whether the node leads.</param>
/// <param name="Reason">Why the node is not ready; null if it is.</param>
internal sealed record NodeStatus(string Id, bool NeedsLogin, bool IsLeader, string? Reason)
{
    public const string Stalled = "stalled";
    public const string Slow = "slow";

    public bool KnowsProxy => Id.Length > 0;

    /// <summary>Whether requests will be answered, if only after a long script.</summary>
    public bool Serves => Reason is null or Stalled or Slow;

    public static NodeStatus? Parse(string text, bool knowsProxy) =>
        (knowsProxy ? text : $" {ProxyProtocol.Open} {text}").Split(' ') switch
        {
            [var id, var login, var role, "ready", ..] =>
                new(id, login == ProxyProtocol.Locked, role == "leader", null),
            [var id, var login, var role, "unready" or "starting", var reason, ..] =>
                new(id, login == ProxyProtocol.Locked, role == "leader", reason),
            _ => null,
        };
}

/// <summary>How a link to a node has ended.</summary>
/// <param name="Reason">For the log.</param>
/// <param name="IsOrderly">Whether the other side has ended its stream.</param>
/// <param name="Rejection">The error with which the node has turned the connection away.</param>
internal readonly record struct LinkLoss(string Reason, bool IsOrderly = false, byte[]? Rejection = null);

internal interface INodeLinkOwner
{
    void OnStatus(NodeLink link, NodeStatus status);

    void OnReply(ReadOnlySpan<byte> reply)
    {
    }

    /// <summary>All replies that have arrived were reported, or the output has shrunk.</summary>
    void OnProgress(bool hasReceived)
    {
    }

    void OnLost(LinkLoss loss);
}

/// <summary>A connection to a node. It first requests the node's status, and then yields whole replies.</summary>
internal sealed class NodeLink : ILinkHandler
{
    private static readonly byte[] Switch = Frames.Request(ProxyProtocol.Command.ToUpperInvariant());

    private readonly ByteQueue _partial = new();
    private ReplyScanner _scanner;
    private bool _knowsProxy = true;

    public NodeLink(ProxyCore core, NodeAddress address, INodeLinkOwner owner)
    {
        Address = address;
        Owner = owner;
        DialedAt = core.Now;
        Wire = core.Network.Connect(address.Name.Host, address.Ip, address.Name.Port, this);
        RequestStatus();
    }

    public NodeAddress Address { get; }

    public long DialedAt { get; }

    public bool IsClosed { get; private set; }

    public INodeLinkOwner Owner { get; set; }

    public ILink Wire { get; }

    /// <summary>The latest status; null until the node has answered.</summary>
    public NodeStatus? Status { get; private set; }

    public bool AwaitsStatus { get; private set; }

    /// <summary>Whether bytes are reported as they arrive, because they are not RESP any more.</summary>
    public bool IsTunnel { get; set; }

    /// <summary>No other reply may be due.</summary>
    public void RequestStatus()
    {
        AwaitsStatus = true;
        Wire.Send(_knowsProxy ? Switch : Frames.Health);
        Wire.Flush();
    }

    public void Abort()
    {
        IsClosed = true;
        Wire.Abort();
    }

    public void Close()
    {
        IsClosed = true;
        Wire.Close();
    }

    void ILinkHandler.OnReceived(ReadOnlySpan<byte> bytes)
    {
        if (_partial.Length == 0)
        {
            bytes = bytes[Report(bytes)..];
            _partial.Append(bytes, _scanner.MinLength);
        }
        else
        {
            _partial.Append(bytes, _scanner.MinLength);
            _partial.ConsumeUpTo(_partial.Start + Report(_partial.From(_partial.Start)));
        }

        if (!IsClosed)
            Owner.OnProgress(hasReceived: true);
    }

    void ILinkHandler.OnSent() => Owner.OnProgress(hasReceived: false);

    void ILinkHandler.OnEnded(string? failure) => Fail(new LinkLoss(failure ?? Closed(), IsOrderly: failure is null));

    private string Closed() => Status is null
        ? "it has closed the connection without a reply; it may be stopping, or need TLS or a client certificate"
        : "it has closed the connection";

    /// <summary>Reports the complete replies, and returns their length.</summary>
    private int Report(ReadOnlySpan<byte> bytes)
    {
        int position = 0;
        while (!IsClosed && position < bytes.Length && Measure(bytes[position..]) is > 0 and int length)
        {
            if (AwaitsStatus)
                OnStatusReply(bytes.Slice(position, length));
            else
                Owner.OnReply(bytes.Slice(position, length));

            position += length;
        }

        return IsClosed ? bytes.Length : position;
    }

    private int Measure(ReadOnlySpan<byte> bytes)
    {
        try
        {
            return IsTunnel ? bytes.Length : _scanner.Scan(bytes);
        }
        catch (FormatException)
        {
            Fail(new LinkLoss("it does not answer in the protocol of Redis; check the port, and whether it needs TLS"));
            return 0;
        }
    }

    private void OnStatusReply(ReadOnlySpan<byte> reply)
    {
        if (reply.SequenceEqual(ProxyProtocol.KillNotice))
            return;

        string text = Frames.Text(reply);
        bool isUnknown = text.StartsWith("ERR unknown command", StringComparison.Ordinal)
            || text.StartsWith("NOAUTH", StringComparison.Ordinal);
        if (isUnknown && _knowsProxy)
        {
            _knowsProxy = false;
            RequestStatus();
        }
        else if (reply[0] == '+' && NodeStatus.Parse(text, _knowsProxy) is { } status)
        {
            AwaitsStatus = false;
            Status = status;
            Owner.OnStatus(this, status);
        }
        else if (Frames.IsError(reply) && !isUnknown)
        {
            Fail(new LinkLoss($"it answers: {text}", Rejection: reply.ToArray()));
        }
        else
        {
            Fail(new LinkLoss("it answers, but is not a node of Redis on Raft"));
        }
    }

    private void Fail(LinkLoss loss)
    {
        Abort();
        Owner.OnLost(loss);
    }
}
