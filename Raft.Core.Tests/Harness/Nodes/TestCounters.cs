using System.Buffers.Binary;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// A set of counters. An entry adds to one and returns its value, and fails if the amount is too large.
/// </summary>
internal sealed class TestCounters : IStateMachine<long>, IResultFormat<long>
{
    private readonly SortedDictionary<int, long> _values = [];

    public static byte[] Add(int counter, long amount)
    {
        byte[] entry = new byte[12];
        BinaryPrimitives.WriteInt32LittleEndian(entry, counter);
        BinaryPrimitives.WriteInt64LittleEndian(entry.AsSpan(4), amount);
        return entry;
    }

    /// <summary>The timestamp of the last entry.</summary>
    public long LastTime { get; private set; }

    public long this[int counter] => _values.GetValueOrDefault(counter);

    public long Apply(in LogEntry entry)
    {
        LastTime = entry.Time;
        int counter = BinaryPrimitives.ReadInt32LittleEndian(entry.Payload.Span);
        return _values[counter] = checked(
            this[counter] + BinaryPrimitives.ReadInt64LittleEndian(entry.Payload.Span[4..]));
    }

    public byte[] Write(long result) => BitConverter.GetBytes(result);

    public long Read(ReadOnlySpan<byte> bytes) => BitConverter.ToInt64(bytes);

    public void Save(Stream snapshot)
    {
        foreach ((int counter, long value) in _values)
        {
            snapshot.Write(Add(counter, value));
        }
    }

    public void Restore(Stream snapshot)
    {
        _values.Clear();
        byte[] entry = new byte[12];
        while (snapshot.ReadAtLeast(entry, entry.Length, throwOnEndOfStream: false) == entry.Length)
        {
            _values.Add(BinaryPrimitives.ReadInt32LittleEndian(entry),
                BinaryPrimitives.ReadInt64LittleEndian(entry.AsSpan(4)));
        }
    }
}
