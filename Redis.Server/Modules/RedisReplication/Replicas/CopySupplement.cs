namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The commands that a replica gets after its copy: when fields of hashes expire, and the newer state of streams. Redis
/// 7.0, Redis 8.8 and Valkey 9 have no common file format for these.
/// </summary>
internal sealed class CopySupplement : IKeyLoader
{
    private const int PieceSize = 256 * 1024;

    private readonly Action<ReadOnlyMemory<byte>> _send;
    private readonly RespWriter _commands = new();
    private int _database;

    private CopySupplement(Action<ReadOnlyMemory<byte>> send) => _send = send;

    /// <summary>Whether a snapshot may have anything of the kind. Much quicker than reading it.</summary>
    public static bool IsNeeded(Stream snapshot) =>
        FieldTimes.AreIn(snapshot) || RdbFile.Mentions(snapshot, RdbFile.StreamSupplementField);

    /// <summary>Reads a snapshot, and sends what it says in commands. Takes as long as that.</summary>
    /// <returns>How many bytes that were.</returns>
    public static long Send(Stream snapshot, Action<ReadOnlyMemory<byte>> send, CancellationToken stop)
    {
        long sent = 0;
        CopySupplement feed = new(bytes =>
        {
            sent += bytes.Length;
            send(bytes);
        });
        snapshot.Position = 0;
        new RdbReader(snapshot, new DataOptions()) { Loader = () => feed, KeepsKeys = false }
            .Load(new Databases(), stop);
        return sent;
    }

    public void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry)
    {
        if (value.Object is HashValue { Expiry: { } times })
        {
            Select(keyspace.Number);
            FieldTimesCommand.Write(_commands, key, times);
        }
        else if (value.Object is StreamValue stream
            && (stream.Producers is not null || stream.Groups.Any(static group => group.GivenBackCount > 0)))
        {
            Select(keyspace.Number);
            StreamStateCommands.Write(_commands, key, stream);
        }

        if (_commands.Length >= PieceSize)
            Pass();
    }

    public void Finish()
    {
        Select(0); // where the feed goes on
        Pass();
    }

    public void Dispose() => _commands.Dispose();

    private void Select(int database)
    {
        if (database == _database)
            return;

        _database = database;
        _commands.ArrayHeader(2);
        _commands.BulkString("SELECT"u8);
        _commands.BulkInteger(database);
    }

    private void Pass()
    {
        if (_commands.Length > 0)
            _send(_commands.Written.ToArray());

        _commands.Clear();
    }
}
