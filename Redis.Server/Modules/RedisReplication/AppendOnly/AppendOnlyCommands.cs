using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Imports a Redis append-only file (AOF) when a cluster is bootstrapped. The commands are executed directly on this
/// node's state, and do not pass through the Raft log.
/// </summary>
/// <param name="context">The state machine's context, in which the commands run.</param>
/// <param name="runOnApplyThread">Runs an action on the apply thread and waits for it.</param>
/// <param name="now">The Unix time in milliseconds.</param>
internal sealed class AppendOnlyCommands(CommandContext context, Action<Action> runOnApplyThread, Func<long> now)
{
    private const int ReadSize = 1024 * 1024;

    // The commands run through the code that executes the replication stream of an upstream Redis. That code tracks its
    // progress and any error in a ReplicationSource, which here names no server.
    private readonly SourceCommands _commands = new(context);

    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly HeapGuard _heap = new();
    private ReplicationSource _position = new(SourceId: 0, Host: "", Port: 0);
    private byte[] _buffer = new byte[2 * ReadSize];
    private int _length;

    /// <summary>Replays a file from its current position.</summary>
    /// <returns>
    /// The number of bytes left over at the end of the file: a command or transaction that a crash of Redis cut short.
    /// Normally 0.
    /// </returns>
    /// <exception cref="StorageException">The file is corrupt or contains an unsupported command.</exception>
    public long Run(FileStream file, CancellationToken stop)
    {
        _length = 0;
        // Offsets in the buffer: "read" is the end of the parsed commands, and "complete" the end of those that can
        // run. Commands after a MULTI cannot run until its EXEC has been parsed.
        int read = 0, complete = 0;
        bool isInTransaction = false;
        while (Fill(file))
        {
            stop.ThrowIfCancellationRequested();
            while (TryRead(file, ref read, ref isInTransaction))
            {
                if (!isInTransaction)
                    complete = read;
            }

            Apply(file, _buffer.AsMemory(0, complete));
            _buffer.AsSpan(complete, _length - complete).CopyTo(_buffer);
            _length -= complete;
            read -= complete;
            complete = 0;
        }

        return _length;
    }

    /// <summary>Reads more of the file into the buffer. Returns false at the end of the file.</summary>
    private bool Fill(FileStream file)
    {
        if (_buffer.Length - _length < ReadSize)
            Array.Resize(ref _buffer, (int)Math.Min(Array.MaxLength, 2L * _buffer.Length));

        if (_length == _buffer.Length)
        {
            throw new StorageException(
                $"'{file.Name}' has a transaction of more than {_length >> 20} MB, which cannot be loaded");
        }

        int count = file.Read(_buffer, _length, _buffer.Length - _length);
        _length += count;
        return count > 0;
    }

    /// <summary>Advances past the next command; false if it is incomplete.</summary>
    private bool TryRead(FileStream file, ref int read, ref bool isInTransaction)
    {
        ReadOnlySpan<byte> rest = _buffer.AsSpan(read, _length - read);
        switch (_parser.Parse(rest, out int length))
        {
            case ParseStatus.Incomplete:
                return false;
            case ParseStatus.Error:
                throw new StorageException($"'{file.Name}' is damaged near byte {file.Position - rest.Length}: "
                    + $"{_parser.Error}. Copy it again, or check it with redis-check-aof.");
        }

        SourceCommandKind kind = SourceCommandClassifier.Classify(_parser.Args(_parser.Frame(rest, length)));
        if (kind is SourceCommandKind.Multi or SourceCommandKind.Exec)
            isInTransaction = kind == SourceCommandKind.Multi;

        read += length;
        return true;
    }

    private void Apply(FileStream file, ReadOnlyMemory<byte> commands)
    {
        if (commands.IsEmpty)
            return;

        _heap.OnAllocating(commands.Length);
        runOnApplyThread(() =>
        {
            int version = context.Version;
            // Enable all features of this release. Other members never run these commands; they receive a snapshot.
            context.Version = GroupVersion.Newest;
            context.Step.BeginApply(default, now());
            _position = _commands.Run(_position, commands.Span);
            context.Step.EndApply(maxExpiries: 0);
            context.Version = version;
        });
        if (_position.StopReason.Length > 0)
            throw new StorageException($"'{file.Name}' cannot be loaded here: {_position.StopReason}");
    }
}
