using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>What one member has found out about another. The values are part of the wire format.</summary>
internal enum Finding : byte
{
    /// <summary>It answers, and not clearly later than the others.</summary>
    Answers = 0,

    /// <summary>The latest echoes got no answer.</summary>
    Unanswered = 1,

    /// <summary>It is repeatedly late while the others are not.</summary>
    OftenLate = 2,

    /// <summary>It has been late so often, and for so long, that it should not lead.</summary>
    Slow = 3,
}

/// <summary>The state of an echo's sender. The values are part of the wire format.</summary>
[Flags]
internal enum EchoFlags : byte
{
    None = 0,

    /// <summary>It has seen requests since its last echo, so the receiver should measure too.</summary>
    InUse = 1,

    /// <summary>It suspects a member, which only a majority can confirm.</summary>
    Suspects = 2,

    /// <summary>It takes part in the replacement of a slow leader.</summary>
    ReplacesLeader = 4,

    /// <summary>It has a vote, sound data and disk space.</summary>
    CanLead = 8,

    /// <summary>Its own timers fire late, so its process does not run when it should.</summary>
    IsStarved = 16,

    /// <summary>It is not ready, because its requests wait much longer than those of the others.</summary>
    IsUnready = 32,

    /// <summary>It leads, and its answers may queue behind what it sends to a member that is catching up.</summary>
    SendsCatchUp = 64,
}

/// <summary>What a member says about itself and the others, in each echo and in each reply to one.</summary>
internal sealed class EchoReport
{
    public long Term { get; set; }

    public long Committed { get; set; }

    /// <inheritdoc cref="RequestWaits.Current"/>
    public TimeSpan Wait { get; set; }

    /// <summary>How long a leader may need to end its leader work; zero if none runs.</summary>
    public TimeSpan WorkLimit { get; set; }

    /// <summary>The use of the processor by its process, in percent of one core, and at most 100.</summary>
    public byte Load { get; set; }

    /// <inheritdoc cref="LeaderReplacement.Doublings"/>
    public byte Doublings { get; set; }

    public EchoFlags Flags { get; set; }

    /// <summary>Empty while the member does not measure.</summary>
    public Dictionary<int, Finding> Findings { get; } = [];

    public bool Has(EchoFlags flags) => (Flags & flags) == flags;

    public Finding? About(int node) => Findings.TryGetValue(node, out Finding finding) ? finding : null;
}

/// <summary>The fields with which an echo and its reply begin.</summary>
/// <param name="SentAt">The time of the echo by its sender's clock, which also identifies it.</param>
/// <param name="IsPadded">Whether the reply ends with <see cref="EchoCodec.PaddingBytes"/> zeros.</param>
/// <param name="Least">The sender's <see cref="EchoPeer.Least"/> round trip to the receiver.</param>
internal readonly record struct Echo(TimeSpan SentAt, bool IsPadded, TimeSpan? Least = null);

/// <summary>Encodes and decodes <see cref="PeerFrame.Echo"/> and <see cref="PeerFrame.EchoReply"/>.</summary>
internal static class EchoCodec
{
    public const int PaddingBytes = 16 * 1024;

    private const int FindingSize = sizeof(int) + 1;
    private const int FixedSize = PeerCodec.HeaderSize + 8 + 1 + 8 + 8 + 8 + 8 + 8 + 1 + 1 + 1 + 4;

    public static void Write(IFrameQueue queue, PeerFrame kind, Echo echo, EchoReport report)
    {
        int padding = kind == PeerFrame.EchoReply && echo.IsPadded ? PaddingBytes : 0;
        queue.Append(FixedSize + (report.Findings.Count * FindingSize) + padding,
            (Kind: kind, Echo: echo, Report: report, Padding: padding), static (span, in m) =>
            {
                EchoReport report = m.Report;
                ByteWriter writer = PeerCodec.Begin(span, m.Kind).Put(m.Echo.SentAt.Ticks)
                    .Put((byte)(m.Echo.IsPadded ? 1 : 0)).Put(m.Echo.Least?.Ticks ?? 0)
                    .Put(report.Term).Put(report.Committed).Put(report.Wait.Ticks).Put(report.WorkLimit.Ticks)
                    .Put(report.Load).Put(report.Doublings).Put((byte)report.Flags).Put(report.Findings.Count);
                foreach ((int node, Finding finding) in report.Findings)
                    writer = writer.Put(node).Put((byte)finding);

                writer.Skip(m.Padding, out Span<byte> zeros).End();
                zeros.Clear();
            });
    }

    /// <summary>Reads a frame of either kind, and overwrites <paramref name="report"/>.</summary>
    /// <exception cref="FormatException">The frame is too short.</exception>
    public static Echo Read(ref ByteReader reader, EchoReport report)
    {
        Echo echo = new(ReadTime(ref reader), reader.Byte() != 0,
            ReadTime(ref reader) is { Ticks: > 0 } least ? least : null);
        (report.Term, report.Committed) = (reader.Long(), reader.Long());
        (report.Wait, report.WorkLimit) = (ReadTime(ref reader), ReadTime(ref reader));
        (report.Load, report.Doublings, report.Flags) = (reader.Byte(), reader.Byte(), (EchoFlags)reader.Byte());
        report.Findings.Clear();
        for (int left = reader.Count(FindingSize); left > 0; left--)
            report.Findings[reader.Int()] = (Finding)reader.Byte();

        return echo;
    }

    // The limit keeps sums of such times from overflowing.
    private static TimeSpan ReadTime(ref ByteReader reader) => new(Math.Clamp(reader.Long(), 0, long.MaxValue / 16));
}
