using System.Runtime.InteropServices;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>A proposal in a frame to the leader.</summary>
/// <param name="Payload">The payload, including the header that holds its proposal id.</param>
/// <param name="Condition">A precondition that the leader checks before appending, or null.</param>
internal readonly record struct ForwardedEntry(ReadOnlyMemory<byte> Payload, IProposalCondition? Condition);

/// <summary>
/// The header of a frame of proposals. A follower numbers its proposals consecutively in each session.
/// </summary>
/// <param name="Term">The term of the leader that it is meant for.</param>
/// <param name="Session">The sender's session id.</param>
/// <param name="OldestUnresolved">The lowest sequence number whose outcome the sender does not know.</param>
/// <param name="StartsAtOldest">
/// Whether the frame begins with the proposal numbered <paramref name="OldestUnresolved"/>.
/// </param>
internal readonly record struct ForwardingFrameInfo(long Term, long Session, long OldestUnresolved,
    bool StartsAtOldest);

/// <summary>
/// Encodes and decodes the proposals that a follower forwards to the leader, and the leader's refusals.
/// </summary>
internal static class ForwardingCodec
{
    // The frame header, term, session id, oldest unresolved number, StartsAtOldest flag and proposal count.
    private const int HeadSize = PeerCodec.HeaderSize + 8 + 8 + 8 + 1 + 4;

    // The size of a proposal's two fixed fields: a flag that says whether it has a condition, and the payload length.
    // The condition, if any, is stored between these fields.
    private const int EntryHeadSize = 1 + 4;

    public static void Write(IFrameQueue queue, in ForwardingFrameInfo head, List<ForwardedEntry> entries)
    {
        int length = HeadSize;
        foreach (ref readonly ForwardedEntry entry in CollectionsMarshal.AsSpan(entries))
            length = checked(length + LengthOf(entry));

        queue.Append(length, (head, entries), static (span, in f) =>
        {
            ByteWriter writer = WriteFrameHead(span, f.head, f.entries.Count, span.Length);
            foreach (ref readonly ForwardedEntry entry in CollectionsMarshal.AsSpan(f.entries))
                writer = WriteEntryHead(writer, entry).Put(entry.Payload.Span);

            writer.End();
        });
    }

    /// <summary>
    /// Encodes a frame with one proposal, except for the payload. The caller sends the payload after these bytes,
    /// without copying it.
    /// </summary>
    public static byte[] HeadOf(in ForwardingFrameInfo head, in ForwardedEntry entry)
    {
        int length = HeadSize + LengthOf(entry);
        byte[] bytes = new byte[length - entry.Payload.Length];
        ByteWriter writer = WriteFrameHead(bytes, head, entries: 1, length);
        WriteEntryHead(writer, entry).End();
        return bytes;
    }

    public static int LengthOf(in ForwardedEntry entry) =>
        EntryHeadSize + (entry.Condition?.Length ?? 0) + entry.Payload.Length;

    /// <summary>
    /// Reads the beginning of a frame, and the number of proposals for <see cref="ReadEntry{TWaiter}"/>.
    /// </summary>
    public static (ForwardingFrameInfo Head, int Count) ReadFrameInfo(ref ByteReader reader) =>
        (new ForwardingFrameInfo(reader.Long(), reader.Long(), reader.Long(), reader.Byte() != 0),
            reader.Count(EntryHeadSize));

    public static ForwardedEntry ReadEntry<TWaiter>(ref ByteReader reader, IProposalAdmission<TWaiter> admission)
    {
        IProposalCondition? condition = null;
        if (reader.Byte() != 0)
        {
            // Only the condition's parser knows its length, so parse from a copy of the reader and then skip that
            // length.
            ByteReader ahead = reader;
            condition = admission.ReadCondition(ahead.Rest(), out int length);
            reader.Take(length);
        }

        return new ForwardedEntry(reader.Bytes(reader.Int()), condition);
    }

    public static void WriteRefusal(IFrameQueue queue, long session, long number, ProposalRefusal reason) =>
        // The session id, the proposal's sequence number and the reason follow the frame header.
        queue.Append(PeerCodec.HeaderSize + 8 + 8 + 1, (session, number, reason), static (span, in r) =>
            PeerCodec.Begin(span, PeerFrame.ProposalRefused).Put(r.session).Put(r.number).Put((byte)r.reason).End());

    public static (long Session, long Number, ProposalRefusal Reason) ReadRefusal(ref ByteReader reader) =>
        (reader.Long(), reader.Long(), (ProposalRefusal)reader.Byte());

    private static ByteWriter WriteFrameHead(
        Span<byte> span, in ForwardingFrameInfo head, int entries, int frameLength) =>
        PeerCodec.Begin(span, PeerFrame.NamedProposals, frameLength).Put(head.Term).Put(head.Session)
            .Put(head.OldestUnresolved).Put((byte)(head.StartsAtOldest ? 1 : 0)).Put(entries);

    private static ByteWriter WriteEntryHead(ByteWriter writer, in ForwardedEntry entry)
    {
        writer = writer.Put((byte)(entry.Condition is null ? 0 : 1));
        if (entry.Condition is { } condition)
        {
            writer = writer.Skip(condition.Length, out Span<byte> destination);
            condition.Write(destination);
        }

        return writer.Put(entry.Payload.Length);
    }
}
