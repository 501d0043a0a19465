using System.Buffers.Binary;
using Raft.Core;
using Raft.Storage;

namespace Benchmarks.EmbeddedBenchmark;

/// <summary>
/// A state machine with many equal-length values; each entry replaces one. No value is mutated while a snapshot is
/// written, so a snapshot only copies the references.
/// </summary>
/// <param name="count">The number of values.</param>
/// <param name="isInPlace">Whether to overwrite values in place outside snapshots, which avoids garbage.</param>
internal sealed class Values(int count, bool isInPlace) : IStateMachine<int>
{
    private int _snapshots;
    private byte[][] _values = [.. Enumerable.Repeat(Array.Empty<byte>(), count)];

    /// <summary>An entry that replaces a value.</summary>
    public static byte[] Replacement(int place, int length)
    {
        byte[] payload = new byte[sizeof(int) + length];
        BinaryPrimitives.WriteInt32LittleEndian(payload, place);
        payload.AsSpan(sizeof(int)).Fill((byte)place);
        return payload;
    }

    public int Apply(in LogEntry entry)
    {
        int place = BinaryPrimitives.ReadInt32LittleEndian(entry.Payload.Span);
        ReadOnlySpan<byte> value = entry.Payload.Span[sizeof(int)..];
        if (isInPlace && Volatile.Read(ref _snapshots) == 0 && _values[place].Length == value.Length)
            value.CopyTo(_values[place]);
        else
            _values[place] = value.ToArray();

        return place;
    }

    public Action<Stream> Capture()
    {
        byte[][] values = [.. _values];
        Interlocked.Increment(ref _snapshots);
        return stream =>
        {
            try
            {
                Write(stream, values);
            }
            finally
            {
                Interlocked.Decrement(ref _snapshots);
            }
        };
    }

    public void Save(Stream snapshot) => Write(snapshot, _values);

    public void Restore(Stream snapshot)
    {
        using BinaryReader reader = new(new BufferedStream(snapshot, 1 << 16));
        _values = new byte[reader.ReadInt32()][];
        for (int i = 0; i < _values.Length; i++)
            _values[i] = reader.ReadBytes(reader.ReadInt32());
    }

    private static void Write(Stream stream, byte[][] values)
    {
        using BufferedStream buffered = new(stream, 1 << 16);
        using BinaryWriter writer = new(buffered, System.Text.Encoding.UTF8, leaveOpen: true);
        writer.Write(values.Length);
        foreach (byte[] value in values)
        {
            writer.Write(value.Length);
            writer.Write(value);
        }
    }
}
