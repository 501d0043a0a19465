using System.Buffers.Binary;
using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Identifies a proposal, so that the proposing node recognizes the entry and the leader drops duplicates.
/// </summary>
/// <param name="Session">The proposing node's session; 0 if the entry has no id.</param>
/// <param name="Sequence">
/// The proposal's number within the session; 0 if the proposing node was the leader and appended the entry directly.
/// </param>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public readonly record struct ProposalId(long Session, long Sequence);

/// <summary>
/// The header by which a payload carries a <see cref="ProposalId"/>: a fixed prefix (the marker), the session (8 bytes)
/// and the sequence number (8 bytes), little-endian. It is removed before the entry reaches the state machine.
/// </summary>
/// <param name="marker">
/// The prefix that identifies a header. A payload without a header must not begin with these bytes.
/// </param>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class ProposalHeader(byte[] marker)
{
    private readonly byte _first = marker[0];

    /// <summary>The size of the header in bytes.</summary>
    internal int Size { get; } = marker.Length + sizeof(long) + sizeof(long);

    /// <summary>Creates a session id: the node id in the upper 32 bits, and a random number in the lower 32.</summary>
    internal static long NewSession(int nodeId) => ((long)nodeId << 32) | (uint)Platform.RandomInt32(0, int.MaxValue);

    /// <summary>The node that a session belongs to.</summary>
    internal static int NodeOf(long session) => (int)(session >> 32);

    /// <summary>Writes a header without a sequence number, which is added when the proposal is sent.</summary>
    internal void Write(Span<byte> to, long session)
    {
        marker.CopyTo(to);
        BinaryPrimitives.WriteInt64LittleEndian(to[marker.Length..], session);
        BinaryPrimitives.WriteInt64LittleEndian(to[(marker.Length + sizeof(long))..], 0);
    }

    /// <summary>Sets the sequence number of a payload that has a header and is not in the log yet.</summary>
    internal void SetSequence(ReadOnlyMemory<byte> payload, long sequence) => BinaryPrimitives.WriteInt64LittleEndian(
        MemoryMarshal.AsMemory(payload).Span[(marker.Length + sizeof(long))..], sequence);

    /// <summary>Copies a payload and puts a header before it.</summary>
    internal byte[] Wrap(long session, ReadOnlySpan<byte> payload)
    {
        byte[] wrapped = GC.AllocateUninitializedArray<byte>(Size + payload.Length);
        Write(wrapped, session);
        payload.CopyTo(wrapped.AsSpan(Size));
        return wrapped;
    }

    /// <exception cref="FormatException">The payload has no header.</exception>
    internal long SequenceOf(ReadOnlySpan<byte> payload) => Has(payload)
        ? BinaryPrimitives.ReadInt64LittleEndian(payload[(marker.Length + sizeof(long))..])
        : throw new FormatException("A forwarded proposal has no id.");

    /// <summary>Removes the header and returns its id, or the default value if there is no header.</summary>
    internal ProposalId Remove(ref ReadOnlyMemory<byte> payload)
    {
        ReadOnlySpan<byte> span = payload.Span;
        if (!Has(span))
            return default;

        payload = payload[Size..];
        return new ProposalId(BinaryPrimitives.ReadInt64LittleEndian(span[marker.Length..]), SequenceOf(span));
    }

    /// <summary>The payload without its header.</summary>
    internal ReadOnlySpan<byte> Unwrap(ReadOnlySpan<byte> payload) => Has(payload) ? payload[Size..] : payload;

    /// <summary>
    /// Whether the payload begins with a header. The first byte decides most cases, and is cheap to test.
    /// </summary>
    /// <summary>Like <see cref="Unwrap"/>, for the owner of a payload that is not in the log yet.</summary>
    internal Span<byte> UnwrapForChange(ReadOnlyMemory<byte> payload) =>
        MemoryMarshal.AsMemory(payload).Span[(Has(payload.Span) ? Size : 0)..];

    private bool Has(ReadOnlySpan<byte> payload) => payload.Length >= Size && payload[0] == _first
        && (marker.Length == 1 || payload.StartsWith(marker));
}
