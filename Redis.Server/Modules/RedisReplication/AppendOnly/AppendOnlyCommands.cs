using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>Runs the commands of an append-only file on data that are in no log yet.</summary>
/// <param name="context">Whose data.</param>
/// <param name="runOnTurn">Runs something on the application's turn, and waits for it.</param>
/// <param name="now">The time, in milliseconds since the Unix epoch.</param>
internal sealed class AppendOnlyCommands(CommandContext context, Action<Action> runOnTurn, Func<long> now)
{
    private const int PieceSize = 1024 * 1024;

    private readonly SourceCommands _commands = new(context);
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private FollowedSource _place = new(Number: 0, Host: "", Port: 0);
    private byte[] _buffer = new byte[2 * PieceSize];
    private int _length;

    /// <summary>Runs a file's commands from its present position on.</summary>
    /// <returns>Bytes at the end that are no whole command or transaction: the Redis ended while it wrote.</returns>
    /// <exception cref="StorageException">Something there is no command, or none that this server has.</exception>
    public long Run(FileStream file, CancellationToken stop)
    {
        _length = 0;
        int read = 0, whole = 0;
        bool isInTransaction = false;
        while (Fill(file))
        {
            stop.ThrowIfCancellationRequested();
            while (TryRead(file, ref read, ref isInTransaction))
                whole = isInTransaction ? whole : read;

            Apply(file, _buffer.AsMemory(0, whole));
            _buffer.AsSpan(whole, _length - whole).CopyTo(_buffer);
            _length -= whole;
            read -= whole;
            whole = 0;
        }

        return _length;
    }

    private bool Fill(FileStream file)
    {
        if (_buffer.Length - _length < PieceSize)
            Array.Resize(ref _buffer, (int)Math.Min(Array.MaxLength, 2L * _buffer.Length));

        if (_length == _buffer.Length)
            throw new StorageException($"'{file.Name}' has a transaction of more than {_length >> 20} MB, which cannot be loaded");

        int count = file.Read(_buffer, _length, _buffer.Length - _length);
        _length += count;
        return count > 0;
    }

    /// <summary>Goes behind the next command, if it is all there.</summary>
    private bool TryRead(FileStream file, ref int read, ref bool isInTransaction)
    {
        ReadOnlySpan<byte> rest = _buffer.AsSpan(read, _length - read);
        switch (_parser.Parse(rest, out int length))
        {
            case ParseStatus.Incomplete:
                return false;
            case ParseStatus.Error:
                throw new StorageException($"'{file.Name}' is damaged near byte {file.Position - rest.Length}: {_parser.Error}. Copy it once more; redis-check-aof tells whether it is in order.");
        }

        if (SourceWords.Of(_parser.Args(_parser.Frame(rest, length))) is (SourceWord.Begin or SourceWord.End) and var word)
            isInTransaction = word == SourceWord.Begin;

        read += length;
        return true;
    }

    private void Apply(FileStream file, ReadOnlyMemory<byte> commands)
    {
        if (commands.IsEmpty)
            return;

        runOnTurn(() =>
        {
            int version = context.Version;
            context.Version = GroupVersion.Newest; // no other member sees these commands, but their outcome
            context.BeginEntry(default, now());
            _place = _commands.Run(_place, commands.Span);
            context.EndEntry(expiries: 0);
            context.Version = version;
        });
        if (_place.Refusal.Length > 0)
            throw new StorageException($"'{file.Name}' cannot be loaded here: {_place.Refusal}");
    }
}
