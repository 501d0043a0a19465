namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Executes the replication stream of the source. As on a Redis replica, these commands may write although clients may
/// not. Apply thread only.
/// </summary>
internal sealed class SourceCommands(CommandContext context)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    /// <summary>Receives the replies, which are only checked for errors.</summary>
    private RespWriter Reply { get; } = new();

    /// <summary>Executes the commands in one log entry. The first failure stops replication from this source.</summary>
    /// <returns>The source with its new offset, and the failure if there was one.</returns>
    public ReplicationSource Run(ReplicationSource source, ReadOnlySpan<byte> commands)
    {
        RespWriter outer = context.Reply;
        DataOptions options = context.Options;
        CurrentRequest request = context.Request;
        context.Reply = Reply;

        // Local limits must not reject a write that the source has accepted. All members must decide alike, so the
        // limits are lifted only once all of them support that.
        if (context.Version >= GroupVersion.SourceBypassesLimits)
        {
            context.Request = context.Request with { IsFromSource = true };
            context.Options = options with { ProtoMaxBulkLen = Array.MaxLength, Databases = int.MaxValue };
        }

        // As within MULTI, blocking commands must not block: they already completed on the source.
        context.Request = context.Request with { IsInTransaction = true };

        // The source decides when keys expire, and sends a DEL for each.
        context.Databases.SuspendExpiry(); // lasts until Databases.Now is next set
        DataReplacement.Of(context).IsApplyingUpstream = true;
        try
        {
            return RunAll(source, commands);
        }
        finally
        {
            DataReplacement.Of(context).IsApplyingUpstream = false;
            context.Request = request;
            context.Options = options;
            context.Reply = outer;
        }
    }

    private ReplicationSource RunAll(ReplicationSource source, ReadOnlySpan<byte> commands)
    {
        int database = source.Database;
        string? refusal = null;
        int done = 0;
        while (done < commands.Length && refusal is null)
        {
            ReadOnlySpan<byte> rest = commands[done..];
            _parser.Parse(rest, out int length);
            CommandArgs args = _parser.Args(_parser.Frame(rest, length));
            switch (SourceCommandClassifier.Classify(args))
            {
                case SourceCommandKind.Select:
                    if (Numbers.TryParseInteger(args[1], out long selected))
                        database = (int)selected;
                    break;
                case SourceCommandKind.Run:
                    refusal = Run(args, database);
                    break;
                case SourceCommandKind.Newer:
                    refusal = RunRewritten(args, database);
                    break;
            }

            if (refusal is null)
                done += length;
        }

        return source with { Offset = source.Offset + done, Database = database, StopReason = refusal ?? "" };
    }

    /// <summary>Runs a command of a newer Redis as equivalent commands that this server knows.</summary>
    private string? RunRewritten(CommandArgs args, int database)
    {
        using RespWriter words = new();
        NewerCommandRewriter.Translate(args, words);
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        ReadOnlySpan<byte> rest = words.Written;
        string? refusal = null;
        while (!rest.IsEmpty && refusal is null)
        {
            parser.Parse(rest, out int length);
            refusal = Run(parser.Args(parser.Frame(rest, length)), database);
            rest = rest[length..];
        }

        return refusal;
    }

    /// <summary>Runs one command. Returns null on success, otherwise the reason for stopping replication.</summary>
    private string? Run(CommandArgs args, int database)
    {
        if (SourceCommandClassifier.Resolve(context, args, database, out Command? row) is { } reason)
            return reason;

        Command command = row!;

        Reply.Clear();
        context.Select(database);

        // This cluster may record its changes in a stream, whose key the source may use too. A stream command on that
        // key is skipped, because the ids would collide. If a command needs another type there, this deletes the
        // stream.
        if (!context.State.Changes.AdmitUpstream(command, args))
            return null;

        context.Observers.OnCalling(isInScript: false);
        try
        {
            context.Budget.Run(command, args);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            context.Observers.OnInternalError(exception, command.FullName);
            return $"'{command.FullName}' of the source could not be run: {exception.Message}";
        }

        context.Observers.OnCalled(command, args, Reply.Written, isInScript: false);

        // A script that fails partway has failed at the same point on the source.
        return Reply.ErrorCount == 0 || command is ScriptCommand
            ? null
            : $"'{command.FullName}' of the source failed here: {ByteText.Decode(Reply.Written[1..].TrimEnd("\r\n"u8))}";
    }
}
