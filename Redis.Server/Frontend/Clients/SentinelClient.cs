namespace Redis.Server.Frontend.Clients;

/// <summary>
/// A Redis Sentinel that monitors this node, and what its requests have shown of its view. Thread-safe.
/// </summary>
/// <remarks>
/// A Sentinel ignores errors, and its user may lack the permission for CLIENT SETNAME or PUBLISH. So its requests are
/// observed before they are checked. It names every connection directly after the login, and before any SLAVEOF.
/// </remarks>
internal sealed class SentinelClient
{
    // The name of its connection for commands is sentinel-ID-cmd, with the first 8 characters of its id.
    private const int NameLength = 21;

    // A hello message is ip,port,id,epoch,master name,master ip,master port,master epoch.
    private const int MaxHelloLength = 4096;

    private volatile string _master = "";
    private volatile bool _hasPromotedNode;

    /// <summary>The host:port that it takes for the master; empty until it has named one.</summary>
    public string Master => _master;

    /// <summary>
    /// Whether its last SLAVEOF was NO ONE. It names the former master until this node has reported the role master.
    /// </summary>
    public bool HasPromotedNode => _hasPromotedNode;

    private static ReadOnlySpan<byte> HelloChannel => "__sentinel__:hello"u8;

    public static bool IsHello(Command command, CommandArgs args) =>
        command.FullName == "publish" && args[1].SequenceEqual(HelloChannel);

    /// <summary>Recognizes a Sentinel, and reads its hello messages. The command is null if it is unknown.</summary>
    public static void Observe(ClientInfo client, Command? command, CommandArgs args)
    {
        if (args.Count != 3)
            return;

        if (args.Is(1, "setname"u8) && command?.FullName is null or "client|setname")
            client.Sentinel = IsSentinelName(args[2]) ? new SentinelClient() : null;
        else if (client.Sentinel is { } sentinel && args.Is(1, HelloChannel))
            sentinel.OnHello(args[2]);
    }

    /// <summary>It has sent SLAVEOF NO ONE.</summary>
    public void OnPromotion() => _hasPromotedNode = true;

    /// <summary>It has sent SLAVEOF with this host:port.</summary>
    public void OnDemotion(string master)
    {
        _master = master;
        _hasPromotedNode = false;
    }

    private static bool IsSentinelName(ReadOnlySpan<byte> name) =>
        name.Length == NameLength && name.StartsWith("sentinel-"u8) && name.EndsWith("-cmd"u8);

    private void OnHello(ReadOnlySpan<byte> message)
    {
        if (message.Length <= MaxHelloLength && ByteText.Decode(message).Split(',') is [.., var host, var port, _])
            _master = $"{host}:{port}";
    }
}
