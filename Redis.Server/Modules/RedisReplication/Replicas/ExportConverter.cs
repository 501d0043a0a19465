using System.Buffers.Binary;
using System.IO.Hashing;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Converts a snapshot for redis-cli --rdb. Newer releases of Redis store the expiry times of hash fields, and the
/// state of IDMP and XNACK, inside each value, whereas a snapshot has them in auxiliary fields, which Redis ignores.
/// The converter acts as the RDB reader's key loader, and writes each key out again instead of storing it.
/// </summary>
internal sealed class ExportConverter : IKeyLoader, IRdbChunkSink
{
    private const int ChunkSize = 256 * 1024;

    private readonly Action<ReadOnlyMemory<byte>> _send;
    private readonly RdbOutput _output;
    private readonly RdbValueWriter _values =
        new(new RdbDialect(IsDump: false, HasFieldExpiries: true, HasStreamState: true));
    private readonly Crc64 _checksum = new(RdbFormat.Crc);
    private int _database = -1;

    private ExportConverter(Action<ReadOnlyMemory<byte>> send)
    {
        _send = send;
        _output = new RdbOutput(compress: true, this, ChunkSize);
    }

    /// <summary>Parses a snapshot and sends the converted file. Blocks until it is done.</summary>
    public static void Send(Stream snapshot, Action<ReadOnlyMemory<byte>> send, CancellationToken stop)
    {
        snapshot.Position = 0;

        // The first pass reads only the fields before the first key, to copy them into the header.
        RdbReader headerReader = new(snapshot, new DataOptions());
        headerReader.ReadPreamble();
        ExportConverter converter = new(send);
        RdbFile.WriteHeader(converter._output, headerReader.Extras);
        snapshot.Position = 0;
        new RdbReader(snapshot, new DataOptions()) { Loader = () => converter, KeepsKeys = false }
            .Load(new Databases(), stop);
    }

    void IRdbChunkSink.Add(byte[] chunk, int length)
    {
        _checksum.Append(chunk.AsSpan(0, length));
        _send(chunk.AsMemory(0, length));
        BufferPool.Return(chunk);
    }

    public void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry, int usage)
    {
        if (keyspace.Number != _database)
        {
            _database = keyspace.Number;
            RdbFile.WriteDatabase(_output, _database);
        }

        // Auxiliary fields before the key preserve what the RDB encodings of streams and sets do not record.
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
        BinaryPrimitives.WriteUInt64LittleEndian(checksum, _checksum.GetCurrentHashAsUInt64());
        _send(checksum);
    }

    public void Dispose() => _output.Dispose();
}
