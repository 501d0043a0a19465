using System.Runtime.InteropServices;

namespace Raft.Storage;

/// <summary>A proposal that leaves for the leader.</summary>
/// <param name="Payload">The entry's payload, with its name.</param>
/// <param name="Condition">What it depends on (<see cref="IProposalRules{TWaiter}"/>).</param>
internal readonly record struct ForwardedEntry(ReadOnlyMemory<byte> Payload, IFrameField? Condition);

/// <summary>The head of a frame with proposals.</summary>
/// <param name="Term">The leader's.</param>
/// <param name="Run">Of the node that sends it.</param>
/// <param name="Oldest">See <see cref="TakenProposals.Begin"/>.</param>
/// <param name="IsFirst">Also.</param>
internal readonly record struct ForwardingHead(long Term, long Run, long Oldest, bool IsFirst);

/// <summary>Frames between a leader and the members that propose through it.</summary>
internal static class ForwardingCodec
{
    private const int HeadSize = PeerCodec.HeaderSize + 8 + 8 + 8 + 1 + 4;
    private const int EntryHeadSize = 1 + 4;

    public static void Write(IFrameQueue queue, in ForwardingHead head, List<ForwardedEntry> entries)
    {
        int length = HeadSize;
        foreach (ref readonly ForwardedEntry entry in CollectionsMarshal.AsSpan(entries))
            length = checked(length + LengthOf(entry));

        queue.Append(length, (head, entries), static (span, in f) =>
        {
            ByteWriter writer = Begin(span, f.head, f.entries.Count, span.Length);
            foreach (ref readonly ForwardedEntry entry in CollectionsMarshal.AsSpan(f.entries))
                writer = Begin(writer, entry).Put(entry.Payload.Span);

            writer.End();
        });
    }

    /// <summary>A frame with one entry, without its payload, which follows from where it lies.</summary>
    public static byte[] HeadOf(in ForwardingHead head, in ForwardedEntry entry)
    {
        int length = HeadSize + LengthOf(entry);
        byte[] bytes = new byte[length - entry.Payload.Length];
        Begin(Begin(bytes, head, 1, length), entry).End();
        return bytes;
    }

    public static int LengthOf(in ForwardedEntry entry) =>
        EntryHeadSize + (entry.Condition?.Length ?? 0) + entry.Payload.Length;

    /// <summary>The head, and how many entries follow: <see cref="ReadEntry{TWaiter}"/>.</summary>
    public static (ForwardingHead Head, int Count) ReadHead(ref ByteReader reader) =>
        (new ForwardingHead(reader.Long(), reader.Long(), reader.Long(), reader.Byte() != 0), reader.Count(EntryHeadSize));

    public static ForwardedEntry ReadEntry<TWaiter>(ref ByteReader reader, IProposalRules<TWaiter> rules)
    {
        IFrameField? condition = reader.Byte() != 0 ? rules.ReadCondition(ref reader) : null;
        return new ForwardedEntry(reader.Bytes(reader.Int()), condition);
    }

    public static void WriteRefusal(IFrameQueue queue, long run, long number, ProposalRefusal reason) =>
        queue.Append(PeerCodec.HeaderSize + 8 + 8 + 1, (run, number, reason), static (span, in r) =>
            PeerCodec.Begin(span, PeerFrame.ProposalRefused).Put(r.run).Put(r.number).Put((byte)r.reason).End());

    public static (long Run, long Number, ProposalRefusal Reason) ReadRefusal(ref ByteReader reader) =>
        (reader.Long(), reader.Long(), (ProposalRefusal)reader.Byte());

    private static ByteWriter Begin(Span<byte> span, in ForwardingHead head, int entries, int frameLength) =>
        PeerCodec.Begin(span, PeerFrame.NamedProposals, frameLength).Put(head.Term).Put(head.Run).Put(head.Oldest)
            .Put((byte)(head.IsFirst ? 1 : 0)).Put(entries);

    /// <summary>All but the payload.</summary>
    private static ByteWriter Begin(ByteWriter writer, in ForwardedEntry entry)
    {
        writer = writer.Put((byte)(entry.Condition is null ? 0 : 1));
        if (entry.Condition is { } condition)
            writer = condition.Write(writer);

        return writer.Put(entry.Payload.Length);
    }
}
