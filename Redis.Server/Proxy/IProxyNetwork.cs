namespace Redis.Server.Proxy;

/// <summary>The proxy's access to the network. No member of it or of a link calls back before it returns.</summary>
internal interface IProxyNetwork
{
    /// <summary>Begins to connect. The link takes bytes at once, and a failure ends it.</summary>
    /// <param name="host">The name that the node's certificate has.</param>
    /// <param name="ip">One of the addresses of that name.</param>
    /// <param name="port">The TCP port.</param>
    /// <param name="handler">Gets the link's events.</param>
    ILink Connect(string host, string ip, int port, ILinkHandler handler);

    /// <summary>Looks up a name. The callback gets its IP addresses, or none and the reason.</summary>
    void Resolve(string host, Action<IReadOnlyList<string>, string> onResolved);
}

/// <summary>A connection to a client or a node. After Close or Abort, its handler gets no more events.</summary>
internal interface ILink
{
    /// <summary>The bytes that were sent, but that the network has not taken yet.</summary>
    long Unsent { get; }

    /// <summary>While this is set, no more bytes are received.</summary>
    bool IsPaused { get; set; }

    /// <summary>Copies bytes into the output, where they stay until <see cref="Flush"/>.</summary>
    void Send(ReadOnlySpan<byte> bytes);

    void Flush();

    /// <summary>Sends the output and then the end of the stream, and goes on receiving.</summary>
    void EndOutput();

    /// <summary>Sends the output, and then closes the connection.</summary>
    void Close();

    /// <summary>Resets the connection, so that the kernel does not deliver the output later.</summary>
    void Abort();
}

internal interface ILinkHandler
{
    void OnReceived(ReadOnlySpan<byte> bytes);

    /// <summary><see cref="ILink.Unsent"/> has fallen.</summary>
    void OnSent();

    /// <param name="failure">
    /// Why the connection has failed. Null if the peer has ended its stream; the link can then still send, and fail.
    /// </param>
    void OnEnded(string? failure);

    /// <summary>The connection has ended, because one side has refused the other's TLS.</summary>
    void OnTlsFailed(string failure) => OnEnded(failure);
}
