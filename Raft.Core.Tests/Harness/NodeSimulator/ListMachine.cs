using System.Buffers.Binary;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>Appends every proposed value to a list and returns its position.</summary>
internal interface IListMachine : IStateMachine<long>
{
    IReadOnlyList<long> Values { get; }

    /// <summary>Grows when a snapshot is restored.</summary>
    int Restores { get; }

    /// <summary>Proposes the entry that appends a value, padded to about this length.</summary>
    Task<long> AppendAsync(RaftNode<long> own, long value, int length, Guid? token, CancellationToken cancellation);
}

/// <summary>An <see cref="IListMachine"/> whose entries are bytes. On every other node it keeps a payload.</summary>
internal class ListMachine(int node, EntryLedger ledger) : IListMachine, IResultFormat<long>
{
    private (ReadOnlyMemory<byte> Payload, long Value) _kept = (Entry(0, 0), 0);

    public IReadOnlyList<long> Values => Stored;

    public bool KeepsPayloads => node % 2 == 0;

    public int Restores { get; private set; }

    protected List<long> Stored { get; } = [];

    /// <summary>The padding depends on the value, so that bytes of another entry show.</summary>
    public static byte[] Entry(long value, int length)
    {
        byte[] entry = new byte[Math.Max(length, sizeof(long))];
        Array.Fill(entry, (byte)value);
        BinaryPrimitives.WriteInt64LittleEndian(entry, value);
        return entry;
    }

    public static long ValueOf(ReadOnlySpan<byte> entry)
    {
        long value = BinaryPrimitives.ReadInt64LittleEndian(entry);
        Rule.Holds(!entry[sizeof(long)..].ContainsAnyExcept((byte)value), $"the entry of {value} has changed");
        return value;
    }

    public static bool MayRefuse(long value) => value % 11 == 0;

    /// <summary>A refusal depends on the state, so a second attempt could succeed after later calls.</summary>
    public static void ThrowIfRefused(long value, int count)
    {
        if (MayRefuse(value) && count % 2 == 0)
            throw new ArgumentException($"{value}");
    }

    public Task<long> AppendAsync(
        RaftNode<long> own, long value, int length, Guid? token, CancellationToken cancellation)
    {
        byte[] entry = Entry(value, length);
        Task<long> result =
            token is { } given ? own.ProposeAsync(entry, given, cancellation) : own.ProposeAsync(entry, cancellation);
        entry.AsSpan().Fill(0xDD); // a caller may reuse its buffer at once
        return result;
    }

    public long Apply(in LogEntry entry)
    {
        long value = ValueOf(entry.Payload.Span);
        ledger.Apply(node, entry, value);
        Rule.Holds(ValueOf(_kept.Payload.Span) == _kept.Value, $"a payload that n{node} has kept has changed");
        _kept = KeepsPayloads ? (entry.Payload, value) : _kept;
        ThrowIfRefused(value, Stored.Count);
        Stored.Add(value);
        ledger.Append(node, entry.Id, value, Stored.Count);
        return Stored.Count;
    }

    public byte[] Write(long result) => Entry(result, sizeof(long));

    public long Read(ReadOnlySpan<byte> bytes) => ValueOf(bytes);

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
