using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Holds;

/// <summary>
/// The leader's request for a <c>HoldReport</c> from every member. Before all members skip an entry, each must promise
/// not to apply it. The leader repeats the poll while any member is held or bound by a promise.
/// </summary>
/// <param name="Term">The leader's term.</param>
/// <param name="Round">Orders the polls. It grows when the leader starts or stops asking for a promise.</param>
/// <param name="DecidedThrough">Every skip that was proposed before this round is at or before this index, or will
/// never be committed. A member acts on the poll only once it has seen the log that far.</param>
/// <param name="Promise">The entry that members must not apply; 0 releases them.</param>
/// <param name="Applied">The leader's applied index.</param>
internal readonly record struct HoldPoll(long Term, long Round, long DecidedThrough, long Promise, long Applied);

/// <summary>
/// An operator's request to skip an entry. A forced one goes ahead even if a member is unreachable, or applied the
/// entry before a restart. The default value stands for none.
/// </summary>
internal readonly record struct SkipRequest(long Id, long Index, bool IsForced);

/// <summary>
/// A member's state, for its leader. An entry can contain several commands, so a command is given by its
/// <see cref="EntryPart.Position"/>, which packs the entry's index and the command's ordinal into one number.
/// </summary>
internal readonly record struct HoldReport
{
    public required long Term { get; init; }

    /// <summary>The round of the last poll that the member has acted on; 0 if there was none in this term.</summary>
    public required long Round { get; init; }

    /// <summary>The last command that its present state includes, whether applied or loaded.</summary>
    public required long AppliedPosition { get; init; }

    /// <summary>
    /// The last command that it is known to have applied in any run. This exceeds <c>AppliedPosition</c> while a
    /// restarted member replays its log.
    /// </summary>
    public required long EverAppliedPosition { get; init; }

    /// <summary>The command at which it is held, or which it is applying; otherwise 0.</summary>
    public required long CurrentPosition { get; init; }

    public required bool IsHeld { get; init; }

    /// <summary>Whether it is held, keeps a promise, or awaits the answer to its request.</summary>
    public required bool WantsPolls { get; init; }

    /// <summary>Whether it asks for the leader's snapshot, to get past the entry without applying it.</summary>
    public required bool WantsSnapshot { get; init; }

    public required SkipRequest Request { get; init; }
}

/// <summary>
/// The leader's reply to a <see cref="SkipRequest"/> that it refuses, or whose command is skipped already.
/// <c>Member</c> is the node that has caused a refusal, or 0.
/// </summary>
internal readonly record struct SkipAnswer(long RequestId, SkipOutcome Outcome, int Member);

/// <summary>
/// Encodes the frames of <see cref="EntryHolds"/>, whose fields are 8 bytes each, little-endian, in the order of their
/// declaration. An entry that records a skip has a kind byte, which the host chooses, and the skipped position.
/// </summary>
internal static class HoldCodec
{
    private const int SkipEntrySize = 1 + 8;

    public static byte[] SkipEntry(byte kind, EntryPart part)
    {
        byte[] payload = new byte[SkipEntrySize];
        new ByteWriter(payload).Put(kind).Put(part.Position).End();
        return payload;
    }

    /// <summary>What the entry skips; null for any other entry.</summary>
    public static EntryPart? SkipOf(in LogEntry entry, byte kind) =>
        entry is { Payload.Length: SkipEntrySize, Type: EntryType.Application } && entry.Payload.Span[0] == kind
            ? EntryPart.At(new ByteReader(entry.Payload.Span, 1).Long()) : null;

    public static void Write(IFrameQueue? queue, in HoldPoll poll) => Write(queue, PeerFrame.HoldPoll,
        [poll.Term, poll.Round, poll.DecidedThrough, poll.Promise, poll.Applied]);

    public static HoldPoll ReadPoll(ref ByteReader reader) =>
        new(reader.Long(), reader.Long(), reader.Long(), reader.Long(), reader.Long());

    public static void Write(IFrameQueue? queue, in HoldReport report) => Write(queue, PeerFrame.HoldReport,
    [
        report.Term, report.Round, report.AppliedPosition, report.EverAppliedPosition, report.CurrentPosition,
        Bit(report.IsHeld), Bit(report.WantsPolls), Bit(report.WantsSnapshot), report.Request.Id, report.Request.Index,
        Bit(report.Request.IsForced),
    ]);

    public static HoldReport ReadReport(ref ByteReader reader) => new()
    {
        Term = reader.Long(),
        Round = reader.Long(),
        AppliedPosition = reader.Long(),
        EverAppliedPosition = reader.Long(),
        CurrentPosition = reader.Long(),
        IsHeld = reader.Long() != 0,
        WantsPolls = reader.Long() != 0,
        WantsSnapshot = reader.Long() != 0,
        Request = new SkipRequest(reader.Long(), reader.Long(), reader.Long() != 0),
    };

    public static void Write(IFrameQueue? queue, in SkipAnswer answer) =>
        Write(queue, PeerFrame.SkipAnswer, [answer.RequestId, (long)answer.Outcome, answer.Member]);

    public static SkipAnswer ReadAnswer(ref ByteReader reader) =>
        new(reader.Long(), (SkipOutcome)reader.Long(), (int)reader.Long());

    private static long Bit(bool value) => value ? 1 : 0;

    /// <summary>Without a queue the frame is dropped. That is harmless, as all these frames are repeated.</summary>
    private static void Write(IFrameQueue? queue, PeerFrame kind, long[] fields) =>
        queue?.Append(PeerCodec.HeaderSize + (fields.Length * sizeof(long)), (kind, fields), static (span, in frame) =>
        {
            int lengthAfterPrefix = span.Length - sizeof(int);
            ByteWriter writer = new ByteWriter(span).Put(lengthAfterPrefix).Put((byte)frame.kind);
            foreach (long field in frame.fields)
                writer = writer.Put(field);

            writer.End();
        });
}
