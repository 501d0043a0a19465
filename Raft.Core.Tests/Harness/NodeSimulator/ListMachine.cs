using System.Buffers.Binary;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>Appends every proposed value to a list and returns its position.</summary>
internal interface IListMachine : IStateMachine<long>
{
    IReadOnlyList<long> Values { get; }

    /// <summary>Grows when a snapshot is restored.</summary>
    int Restores { get; }

    /// <summary>The entry that appends a value, padded to about this length.</summary>
    byte[] EntryFor(long value, int length, NodeMember member);
}

/// <summary>An <see cref="IListMachine"/> whose entries are bytes.</summary>
internal class ListMachine(int node, EntryLedger ledger) : IListMachine
{
    public IReadOnlyList<long> Values => Stored;

    public int Restores { get; private set; }

    protected List<long> Stored { get; } = [];

    public static byte[] Entry(long value, int length)
    {
        byte[] entry = new byte[Math.Max(length, sizeof(long))];
        BinaryPrimitives.WriteInt64LittleEndian(entry, value);
        return entry;
    }

    public byte[] EntryFor(long value, int length, NodeMember member) => Entry(value, length);

    public long Apply(in LogEntry entry)
    {
        long value = BinaryPrimitives.ReadInt64LittleEndian(entry.Payload.Span);
        ledger.Apply(node, entry, value);
        Stored.Add(value);
        return Stored.Count;
    }

    public void Save(Stream snapshot)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        foreach (long value in Stored)
        {
            BinaryPrimitives.WriteInt64LittleEndian(bytes, value);
            snapshot.Write(bytes);
        }
    }

    public void Restore(Stream snapshot)
    {
        Restores++;
        Stored.Clear();
        byte[] bytes = new byte[sizeof(long)];
        while (snapshot.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false) is > 0 and int count)
        {
            Rule.Holds(count == bytes.Length, "a snapshot ends in the middle of a value");
            Stored.Add(BinaryPrimitives.ReadInt64LittleEndian(bytes));
        }
    }
}
