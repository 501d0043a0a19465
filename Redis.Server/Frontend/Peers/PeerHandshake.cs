using System.Globalization;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Opens a stream to host:port, in the clear or by TLS.</summary>
internal delegate Task<Transport> TransportDialer(string address, CancellationToken cancellation);

/// <summary>What a connection between nodes is for.</summary>
internal enum PeerPurpose
{
    /// <summary>Raft's messages, one way: each node dials every other.</summary>
    Raft,

    /// <summary>Requests of a follower's clients, and the leader's replies (<c>ProxyCodec</c>).</summary>
    Proxy,
}

/// <summary>
/// How a client connection becomes a peer's: AUTH where a password is set, then RAFT.PEER version cluster-id from to
/// address [PROXY]. The answer +OK version says which version both sides speak from here on; frames follow: Raft's
/// (<see cref="PeerCodec"/>) from the dialling side only, a proxy's both ways.
/// </summary>
internal static class PeerHandshake
{
    public const string CommandName = "raft.peer";

    public const string ProxyWord = "PROXY";

    /// <summary>The node id that both sides use in a handshake between shard groups.</summary>
    public const int OtherGroup = 0;

    /// <summary>
    /// How a refusal begins that tells a node that the group goes on without it. On the wire: it never changes.
    /// </summary>
    public const string Removed = "ERR removed from the cluster";

    private const int MaxReplyLength = 4096;

    /// <summary>Connects to a node.</summary>
    /// <exception cref="NodeRemovedException">This node was removed from the cluster.</exception>
    /// <exception cref="System.Net.Sockets.SocketException">Nobody is there.</exception>
    /// <exception cref="IOException">The other side refused, closed, or is no node; the message says which.</exception>
    public static async Task<PeerConnection> ConnectAsync(TransportDialer dial, string address,
        Func<PeerIdentity> self, int to, PeerPurpose purpose, CancellationToken cancellation)
    {
        Transport transport = await dial(address, cancellation).ConfigureAwait(false);
        try
        {
            using CancellationTokenRegistration closing = cancellation.Register(transport.Close);
            return new PeerConnection(
                transport, await DialAsync(transport, self(), to, purpose).ConfigureAwait(false));
        }
        catch
        {
            transport.Close();
            throw;
        }
    }

    /// <summary>Runs the dialling side. Answers the version that both sides speak.</summary>
    /// <exception cref="NodeRemovedException">This node was removed from the cluster.</exception>
    /// <exception cref="IOException">The other side refused, closed, said nothing, or is no node; the message says
    /// which.</exception>
    public static async Task<int> DialAsync(Transport transport, PeerIdentity identity, int to, PeerPurpose purpose)
    {
        transport.SetUserTimeout(identity.Patience);
        // The machine of a process that hangs acknowledges for it what is sent.
        using CancellationTokenSource limit = Platform.NewTimeout(identity.Patience);
        using CancellationTokenRegistration closing = limit.Token.Register(transport.Close);
        try
        {
            return await ShakeHandsAsync(transport, identity, to, purpose).ConfigureAwait(false);
        }
        catch (Exception exception) when (limit.IsCancellationRequested && exception is not NodeRemovedException)
        {
            throw new IOException($"no answer within {identity.Patience.TotalMilliseconds:0} ms", exception);
        }
    }

    private static async Task<int> ShakeHandsAsync(Transport transport, PeerIdentity identity, int to,
        PeerPurpose purpose)
    {
        byte[] login = identity.Login is var (user, password) ? RespClient.Request("AUTH", user, password) : [];
        int replies = login.Length > 0 ? 2 : 1;
        string[] words = [CommandName, Text(GroupVersion.Newest), identity.ClusterId, Text(identity.NodeId), Text(to),
            identity.Address];
        byte[] introduction = RespClient.Request(purpose == PeerPurpose.Proxy ? [.. words, ProxyWord] : words);
        await transport.SendAsync((byte[])[.. login, .. introduction]).ConfigureAwait(false);

        string reply = "";
        for (int i = 0; i < replies; i++)
        {
            reply = await ReadLineAsync(transport.Reader).ConfigureAwait(false);
            if (!reply.StartsWith("+OK", StringComparison.Ordinal))
            {
                string reason = reply.TrimStart('-');
                throw reason.StartsWith(Removed, StringComparison.Ordinal)
                    ? new NodeRemovedException(reason) : new IOException(LoginRefusal.Explain(reason));
            }
        }

        return ReadVersion(reply, identity.GroupVersion);
    }

    private static async Task<string> ReadLineAsync(TransportReader input)
    {
        int end;
        while ((end = input.Unread.Span.IndexOf("\r\n"u8)) < 0)
        {
            if (input.Length >= MaxReplyLength || !await input.ReadAsync().ConfigureAwait(false))
                throw new IOException("closed during the handshake");
        }

        string line = Encoding.UTF8.GetString(input.Unread.Span[..Math.Min(end, MaxReplyLength)]);
        input.Consume(end + 2);
        return line;
    }

    /// <summary>The version to speak, out of a range that the other side knows, too.</summary>
    /// <returns>0 when there is none.</returns>
    public static int Settle(long offered) =>
        offered < GroupVersion.Oldest ? 0 : (int)Math.Min(offered, GroupVersion.Newest);

    /// <summary>Why a peer with this version is refused in a group of that version; null if it is accepted.</summary>
    public static string? VersionRefusal(long offered, int groupVersion)
    {
        int least = Math.Max(groupVersion, GroupVersion.OldestPeer);
        return offered >= least ? null
            : $"peer protocol {offered} is not spoken here any more, only {least} to {GroupVersion.Newest}: {Advice(offered)}";
    }

    private static string Advice(long version) => version is >= GroupVersion.Oldest and < GroupVersion.OldestPeer
        ? "upgrade one release at a time (from 0.1.0 to 0.2.0 first), or stop all nodes and upgrade them together"
        : "upgrade one release at a time";

    private static int ReadVersion(string answer, int groupVersion)
    {
        int least = Math.Max(groupVersion, GroupVersion.OldestPeer);
        if (!int.TryParse(answer.AsSpan("+OK".Length), NumberStyles.AllowLeadingWhite, CultureInfo.InvariantCulture,
            out int version)
            || version < least || version > GroupVersion.Newest)
        {
            throw new IOException($"the other side answered '{answer}', and this node needs peer protocols {least} to {GroupVersion.Newest}: {Advice(version)}");
        }

        return version;
    }

    private static string Text(int value) => value.ToString(CultureInfo.InvariantCulture);
}
