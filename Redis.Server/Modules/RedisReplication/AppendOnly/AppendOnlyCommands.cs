using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>Replays the commands of an append-only file into a node's state before the cluster has a log.</summary>
/// <param name="context">The state.</param>
/// <param name="runOnApplyThread">Runs an action on the apply thread and waits for it.</param>
/// <param name="now">The Unix time in milliseconds.</param>
internal sealed class AppendOnlyCommands(CommandContext context, Action<Action> runOnApplyThread, Func<long> now)
{
    private const int ReadSize = 1024 * 1024;

    private readonly SourceCommands _commands = new(context);
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private ReplicationSource _position = new(SourceId: 0, Host: "", Port: 0);
    private byte[] _buffer = new byte[2 * ReadSize];
    private int _length;

    /// <summary>Replays a file from its current position.</summary>
    /// <returns>The length of an incomplete command or transaction at its end, left by a crash of Redis.</returns>
    /// <exception cref="StorageException">The file is corrupt or contains an unsupported command.</exception>
    public long Run(FileStream file, CancellationToken stop)
    {
        _length = 0;
        int read = 0, complete = 0;
        bool isInTransaction = false;
        while (Fill(file))
        {
            stop.ThrowIfCancellationRequested();
            while (TryRead(file, ref read, ref isInTransaction))
                complete = isInTransaction ? complete : read;

            Apply(file, _buffer.AsMemory(0, complete));
            _buffer.AsSpan(complete, _length - complete).CopyTo(_buffer);
            _length -= complete;
            read -= complete;
            complete = 0;
        }

        return _length;
    }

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

        runOnApplyThread(() =>
        {
            int version = context.Version;
            context.Version = GroupVersion.Newest; // other members receive only the resulting snapshot
            context.BeginEntry(default, now());
            _position = _commands.Run(_position, commands.Span);
            context.EndEntry(maxExpiries: 0);
            context.Version = version;
        });
        if (_position.StopReason.Length > 0)
            throw new StorageException($"'{file.Name}' cannot be loaded here: {_position.StopReason}");
    }
}
