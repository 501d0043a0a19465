namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Recognizes the writes whose reply may be the only copy of what they remove. TIMEOUT would lose that, because the
/// entry can still commit, so their clients wait for the real outcome. Not thread-safe.
/// </summary>
internal sealed class DestructiveReads(CommandTable table)
{
    private const KeyFlags Takes = KeyFlags.Access | KeyFlags.Delete;

    private readonly PayloadCommands _commands = new(table);

    /// <summary>Whether the command may be one whatever its arguments. Any script that writes may pop.</summary>
    public static bool Includes(Command command) => command is ScriptCommand ? command.MayWrite
        : command.Name is "getset" or "xreadgroup"
            || (command.Name is not ("rename" or "renamenx" or "smove")
                && command.Keys.Any(static key => (key.Flags & Takes) == Takes));

    /// <summary>Whether a client's request may be or contain one, as far as is known without its payload.</summary>
    public static bool MayInclude(ClientRequest request) => request is { Kind: RequestKind.Write, HasToken: false }
        && (request.Command is not { } command || Includes(command));

    /// <summary>Whether an entry has one. With a token it does not count, because a retry gets its reply.</summary>
    public bool AreIn(ReadOnlySpan<byte> payload)
    {
        bool isFound = false;
        for (int offset = 0; offset < payload.Length && !isFound;)
        {
            ReadOnlySpan<byte> request = payload[PipelinePayload.Next(payload, ref offset)];
            if (!_commands.HasToken(request))
                _commands.ForEach(request, (command, args) => isFound |= Includes(command) || IsSetGet(command, args));
        }

        return isFound;
    }

    private static bool IsSetGet(Command command, CommandArgs args) =>
        command.FullName == "set" && (command.KeyFlagsOf!(args) & KeyFlags.Access) != 0;
}
