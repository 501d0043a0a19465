using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Runs the commands that came from the Redis that is followed, as it ran them. Application's turn only.
/// </summary>
internal sealed class SourceCommands(CommandContext context)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    /// <summary>What the command that runs replies, to nobody.</summary>
    private RespWriter Reply { get; } = new();

    /// <summary>
    /// Runs the commands of an entry, up to one that fails: from there on the source is not followed.
    /// </summary>
    /// <returns>How far the source is followed after that.</returns>
    public FollowedSource Run(FollowedSource source, ReadOnlySpan<byte> commands)
    {
        RespWriter outer = context.Reply;
        DataOptions options = context.Options;
        context.Reply = Reply;
        if (context.Version >= GroupVersion.SourceDecides)
        {
            context.IsFromSource = true;
            context.Options = options with { ProtoMaxBulkLen = Array.MaxLength, Databases = int.MaxValue };
        }

        context.IsInTransaction = true; // nothing waits: it has been served where it came from
        context.Databases.KeepDueKeys();
        context.Replacement.IsApplyingUpstream = true;
        try
        {
            return RunAll(source, commands);
        }
        finally
        {
            context.Replacement.IsApplyingUpstream = false;
            context.IsInTransaction = false;
            context.IsFromSource = false;
            context.Options = options;
            context.Reply = outer;
        }
    }

    private FollowedSource RunAll(FollowedSource source, ReadOnlySpan<byte> commands)
    {
        int database = source.Database;
        string? refusal = null;
        int done = 0;
        while (done < commands.Length && refusal is null)
        {
            ReadOnlySpan<byte> rest = commands[done..];
            _parser.Parse(rest, out int length);
            CommandArgs args = _parser.Args(_parser.Frame(rest, length));
            switch (SourceWords.Of(args))
            {
                case SourceWord.Select:
                    database = Numbers.TryParseInteger(args[1], out long number) ? (int)number : database;
                    break;
                case SourceWord.Run:
                    refusal = Run(args, database);
                    break;
                case SourceWord.Newer:
                    refusal = RunInOtherWords(args, database);
                    break;
            }

            done += refusal is null ? length : 0;
        }

        return source with { Offset = source.Offset + done, Database = database, Refusal = refusal ?? "" };
    }

    private string? RunInOtherWords(CommandArgs args, int database)
    {
        using RespWriter words = new();
        NewerWords.Translate(args, words);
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

    private string? Run(CommandArgs args, int database)
    {
        if (SourceWords.WhyNot(context, args, database, out Command? row) is { } reason)
            return reason;

        Command command = row!;

        Reply.Clear();
        context.Select(database);
        long started = context.CallMeter?.Now ?? 0;
        try
        {
            context.Run(command, args);
        }
        catch (Exception exception) when (SharedDefect.Is(exception))
        {
            return $"'{command.FullName}' of the source could not be run: {exception.Message}";
        }

        context.CallMeter?.Ran(command, args, started, Reply.Written);

        // What failed halfway through a script has failed in the same place there.
        return Reply.ErrorCount == 0 || command is ScriptCommand
            ? null
            : $"'{command.FullName}' of the source failed here: {ByteText.Of(Reply.Written[1..].TrimEnd("\r\n"u8))}";
    }
}
