using System.Buffers.Binary;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Prepares requests for another group. A pop gets a token (RAFT.ONCE) of this node, so that it can be sent again if
/// its reply is lost with that group's leader. Not thread-safe.
/// </summary>
/// <remarks>A token is 12 random bytes for this process, a counter, and the tick count at which it was made.</remarks>
internal sealed class RelayPayloads(CommandContext context)
{
    private const int PrefixLength = 12;
    private const int TimeAt = PrefixLength + sizeof(long);

    private readonly PayloadCommands _commands = new(context.Table);
    private byte[]? _prefix;
    private long _tokens;

    /// <summary>The token that this node has given to a request; empty if there is none.</summary>
    public static ReadOnlySpan<byte> TokenOf(ClientRequest request, ReadOnlySpan<byte> payload)
    {
        if (!request.ReplyHoldsRemovedData || payload.IsEmpty)
            return default;

        Envelope envelope = new(payload);
        if (envelope.Request[0] == EntryPayload.Transaction)
            return envelope.Token;

        CommandArgs args = RequestParser.ArgsOf(envelope.Request);
        return args.Is(0, OnceCommand.Row.TopLevelName) ? args[1] : default;
    }

    public static long TimeOf(ReadOnlySpan<byte> token) => BinaryPrimitives.ReadInt64LittleEndian(token[TimeAt..]);

    /// <summary>Rewrites the payload of a relayed request where necessary. Returns its token, or null.</summary>
    public byte[]? Prepare(ClientRequest request, int respVersion)
    {
        byte[]? token = TokenOf(request, request.Payload.Span) is { IsEmpty: false } given ? given.ToArray() : null;
        bool needsToken = token is null && MayHaveToken(request);

        // The other flags describe this group. The receiver sets its own.
        RequestFlags own = new Envelope(request.Payload.Span).Flags;
        RequestFlags sent = new() { IsOutOfMemory = own.IsOutOfMemory };
        if (!needsToken && sent == own)
            return token;

        ReadOnlySpan<byte> inner = Envelope.WithoutLogHeaders(request.Payload.Span);
        RequestHeaders headers = RequestHeaders.Take(ref inner);
        headers.Flags = sent;
        if (needsToken)
        {
            token = NewToken();
            headers.ReplyVersion = respVersion;
            if (inner[0] == EntryPayload.Transaction)
                headers.Token = token;
            else
                inner = OnceCommand.Build(token, [], RequestParser.ArgsOf(inner));
        }

        request.ReplacePayload(headers.Wrap(inner));
        return token;
    }

    /// <summary>
    /// A stored reply must be the same on all nodes. And watched keys end with their link, so such an EXEC cannot be
    /// sent again.
    /// </summary>
    private bool MayHaveToken(ClientRequest request) =>
        request is { Policy: OutagePolicy.Pop, HasToken: false, Kind: RequestKind.Write }
        && request is { Watches: null, OriginalCommands: null }
        && !_commands.Any(request.Payload.Span, static command => command.Has(CommandTraits.NodeLocalReply));

    private byte[] NewToken()
    {
        byte[] token = new byte[TimeAt + sizeof(long)];
        _prefix ??= Platform.RandomBytes(PrefixLength);
        new ByteWriter(token).Put(_prefix).Put(++_tokens).Put(Platform.TickCount).End();
        return token;
    }
}
