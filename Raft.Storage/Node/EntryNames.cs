using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace Raft.Storage;

/// <summary>Who asked for an entry.</summary>
/// <param name="Run">Which run of a node; 0: it does not say.</param>
/// <param name="Number">What that has called its proposal; 0: nothing.</param>
internal readonly record struct EntryName(long Run, long Number);

/// <summary>
/// How an entry says who asked for it: a mark, the run of a node (8 bytes), the number that it gave the proposal (8
/// bytes, little-endian; 0: it had no need of one), and what was proposed. The node knows its own by it
/// (<see cref="NamedProposals{T}"/>).
/// </summary>
/// <param name="mark">Nothing else that is proposed begins so.</param>
internal sealed class EntryNames(byte[] mark)
{
    private readonly byte _first = mark[0];

    /// <summary>Bytes before what was proposed.</summary>
    public int HeaderSize { get; } = mark.Length + sizeof(long) + sizeof(long);

    /// <summary>
    /// A name for a run of a node, from its start to its end, that no other run has: the node is its upper half.
    /// </summary>
    public static long NewRun(int nodeId) => ((long)nodeId << 32) | (uint)Platform.RandomInt32(0, int.MaxValue);

    /// <summary>Whose run it is.</summary>
    public static int NodeOf(long run) => (int)(run >> 32);

    public void WriteHeader(Span<byte> to, long run)
    {
        mark.CopyTo(to);
        BinaryPrimitives.WriteInt64LittleEndian(to[mark.Length..], run);
        BinaryPrimitives.WriteInt64LittleEndian(to[(mark.Length + sizeof(long))..], 0);
    }

    /// <summary>Numbers a payload that has the header and is not in the log yet.</summary>
    public void SetNumber(ReadOnlyMemory<byte> payload, long number) => BinaryPrimitives.WriteInt64LittleEndian(
        MemoryMarshal.AsMemory(payload).Span[(mark.Length + sizeof(long))..], number);

    /// <summary>A payload of its own, with the header before it.</summary>
    public byte[] Wrap(long run, ReadOnlySpan<byte> payload)
    {
        byte[] wrapped = GC.AllocateUninitializedArray<byte>(HeaderSize + payload.Length);
        WriteHeader(wrapped, run);
        payload.CopyTo(wrapped.AsSpan(HeaderSize));
        return wrapped;
    }

    /// <exception cref="FormatException">It has no header.</exception>
    public long NumberOf(ReadOnlySpan<byte> payload) => Has(payload)
        ? BinaryPrimitives.ReadInt64LittleEndian(payload[(mark.Length + sizeof(long))..])
        : throw new FormatException("A proposal without a name.");

    /// <summary>Removes the header, if there is one, and gives what it says; 0 and 0 otherwise.</summary>
    public EntryName Take(ref ReadOnlyMemory<byte> payload)
    {
        ReadOnlySpan<byte> span = payload.Span;
        if (!Has(span))
            return default;

        payload = payload[HeaderSize..];
        return new EntryName(BinaryPrimitives.ReadInt64LittleEndian(span[mark.Length..]), NumberOf(span));
    }

    /// <summary>The payload without the header.</summary>
    public ReadOnlySpan<byte> Proper(ReadOnlySpan<byte> payload) => Has(payload) ? payload[HeaderSize..] : payload;

    private bool Has(ReadOnlySpan<byte> payload) => payload.Length >= HeaderSize && payload[0] == _first
        && (mark.Length == 1 || payload.StartsWith(mark));
}
