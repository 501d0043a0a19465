using System.Buffers.Binary;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Converts a snapshot to the RDB format of Redis 7.4 and later, which encodes field expiries in the hashes themselves.
/// For redis-cli --rdb.
/// </summary>
internal sealed class FieldExpiryRdbConverter : IKeyLoader, IRdbChunkSink
{
    private const int ChunkSize = 256 * 1024;

    private readonly Action<ReadOnlyMemory<byte>> _send;
    private readonly RdbOutput _output;
    private readonly RdbValueWriter _values = new(new RdbDialect(IsDump: false, HasFieldExpiries: true));
    private int _database = -1;
    private ulong _checksum;

    private FieldExpiryRdbConverter(Action<ReadOnlyMemory<byte>> send)
    {
        _send = send;
        _output = new RdbOutput(compress: true, this, ChunkSize);
    }

    /// <summary>Parses a snapshot and sends the converted file. Blocks until it is done.</summary>
    public static void Send(Stream snapshot, Action<ReadOnlyMemory<byte>> send, CancellationToken stop)
    {
        snapshot.Position = 0;
        RdbReader start = new(snapshot, new DataOptions());
        start.ReadPreamble();
        FieldExpiryRdbConverter copy = new(send);
        RdbFile.WriteHeader(copy._output, start.Extras);
        snapshot.Position = 0;
        new RdbReader(snapshot, new DataOptions()) { Loader = () => copy, KeepsKeys = false }
            .Load(new Databases(), stop);
    }

    void IRdbChunkSink.Add(byte[] chunk, int length)
    {
        _checksum = Crc64.Update(_checksum, chunk.AsSpan(0, length));
        _send(chunk.AsMemory(0, length));
        BufferPool.Return(chunk);
    }

    public void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry)
    {
        if (keyspace.Number != _database)
            RdbFile.WriteDatabase(_output, _database = keyspace.Number);

        if (value.Object is StreamValue stream)
            ConsumerActiveTimes.Write(stream, _output);

        if (value.Object is SetValue set)
            SetEncodingField.Write(set, _output);

        RdbFile.WriteKey(_output, key, _values.TypeOf(value), expiry);
        _values.Write(value, _output);
    }

    public void Finish()
    {
        _output.Byte((byte)RdbOpcode.Eof);
        _output.Flush();
        byte[] checksum = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(checksum, _checksum);
        _send(checksum);
    }

    public void Dispose() => _output.Dispose();
}
