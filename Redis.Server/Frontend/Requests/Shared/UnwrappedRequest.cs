namespace Redis.Server.Frontend.Requests;

/// <summary>
/// A parsed request, divided into its optional prefixes and its command: "RAFT… RAFT.ONCE token RAFT… command". It is
/// valid until the parser is used again.
/// </summary>
internal readonly ref struct UnwrappedRequest
{
    /// <summary>
    /// The prefix with which clients of the RedisRaft module send a command through Raft. In this server no command
    /// needs the prefix, so it is dropped.
    /// </summary>
    public const string RaftPrefix = "raft";

    /// <summary>All words of the request.</summary>
    public readonly CommandArgs Sent;

    /// <summary>The words of <see cref="Command"/>.</summary>
    public readonly CommandArgs Args;

    private readonly int _tokenAt;

    public UnwrappedRequest(CommandTable commands, CommandArgs sent, ReadOnlyMemory<byte> frame = default)
    {
        Sent = Args = sent;
        Frame = frame;
        Outermost = Command = commands.Lookup(sent);
        if (Command?.Name == RaftPrefix)
        {
            Args = SkipRaftPrefixes(commands, sent);
            Command = commands.Lookup(Args);
        }

        if (Command == OnceCommand.Row && Args.Count > 1)
            _tokenAt = sent.Count - Args.Count + 1;

        if (OnceCommand.WrapsCommand(Command, Args))
        {
            Args = SkipRaftPrefixes(commands, Args.From(OnceCommand.PrefixArgumentCount));
            Command = commands.Lookup(Args);
        }
    }

    /// <summary>The RESP array of <see cref="Sent"/>.</summary>
    public ReadOnlyMemory<byte> Frame { get; }

    /// <summary>What the first word names, which may be a prefix; null if it is unknown.</summary>
    public Command? Outermost { get; }

    /// <summary>The command inside the prefixes; null if it is unknown.</summary>
    public Command? Command { get; }

    public bool HasToken => _tokenAt > 0;

    public ReadOnlySpan<byte> Token => HasToken ? Sent[_tokenAt] : default;

    /// <summary>Whether no command follows the token, which is then for the open transaction.</summary>
    public bool IsOnlyToken => HasToken && _tokenAt == Sent.Count - 1;

    public bool HasRaftPrefix =>
        Sent.Count - Args.Count > (HasToken && !IsOnlyToken ? OnceCommand.PrefixArgumentCount : 0);

    public static CommandArgs SkipRaftPrefixes(CommandTable commands, CommandArgs args)
    {
        while (args.Count > 1 && commands.Find(args[0]) is { Name: RaftPrefix })
            args = args.From(1);

        return args;
    }

    /// <summary>
    /// The command's RESP array for the log. It has the name from before any rename-command (hasRenamed), because other
    /// nodes may not have the same renames.
    /// </summary>
    public ReadOnlyMemory<byte> ToFrame(bool hasRenamed)
    {
        if (hasRenamed && !Args.Is(0, Command!.TopLevelName))
            return FrameRewriting.Build([Command.TopLevelName], Args, 1);

        return Args.CoversFrame ? Frame : FrameRewriting.ToFrame(Args);
    }

    /// <summary>Like <see cref="ToFrame"/>, but with "RAFT.ONCE token" in front.</summary>
    public ReadOnlyMemory<byte> ToFrameWithToken(bool hasRenamed)
    {
        if (hasRenamed)
            return OnceCommand.Build(Token, [Command!.TopLevelName], Args.From(1));

        return HasRaftPrefix ? FrameRewriting.Build([Sent[_tokenAt - 1].ToArray(), Token.ToArray()], Args, 0) : Frame;
    }
}
