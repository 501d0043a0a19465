namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Runs a chunk of a large value in the importing group. A chunk is a series of write commands that build part of the
/// value (<see cref="LiveCopy"/>). Apply thread only.
/// </summary>
internal sealed class ChunkCommands(CommandContext context)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _found = [];

    /// <summary>Receives the commands' replies, which are discarded.</summary>
    private RespWriter Reply { get; } = new();

    /// <summary>Runs the commands in order. Stops and returns false if a command fails or names another key.</summary>
    public bool TryRun(ReadOnlySpan<byte> key, ReadOnlySpan<byte> commands)
    {
        RespWriter outer = context.Reply;
        context.Reply = Reply;
        context.Request = context.Request with { IsInTransaction = true }; // so that no command blocks
        try
        {
            while (!commands.IsEmpty)
            {
                if (_parser.Parse(commands, out int length) != ParseStatus.Complete)
                    return false;

                CommandArgs args = _parser.Args(commands[..length]);
                if (context.Table.Lookup(args) is not { Handler: not null, IsWrite: true } command
                    || !command.Accepts(args.Count) || !HasOnlyKey(key, command, args))
                {
                    return false;
                }

                Reply.Clear();
                context.Run(command, args);
                if (Reply.ErrorCount > 0)
                    return false;

                commands = commands[length..];
            }

            return true;
        }
        finally
        {
            Reply.Clear();
            context.Request = context.Request with { IsInTransaction = false };
            context.Reply = outer;
        }
    }

    private bool HasOnlyKey(ReadOnlySpan<byte> key, Command command, CommandArgs args)
    {
        _found.Clear();
        return KeyFinder.TryFind(command, args, _found) && _found.Count == 1
            && args[_found[0].Position].SequenceEqual(key);
    }
}
