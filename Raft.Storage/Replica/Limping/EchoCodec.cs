using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>The fields with which an echo and its reply begin.</summary>
/// <param name="SentAt">The time of the echo by its sender's clock, which also identifies it.</param>
/// <param name="IsPadded">Whether the reply ends with padding, by which the link's bandwidth is measured.</param>
/// <param name="MinRoundTrip">The shortest recent round trip from the sender to the receiver, if it has one.</param>
internal readonly record struct Echo(TimeSpan SentAt, bool IsPadded, TimeSpan? MinRoundTrip = null);

/// <summary>
/// Encodes and decodes <see cref="PeerFrame.Echo"/> and <see cref="PeerFrame.EchoReply"/>. Both consist of an
/// <see cref="Echo"/> and an <see cref="EchoReport"/>.
/// </summary>
internal static class EchoCodec
{
    public const int PaddingBytes = 16 * 1024;

    private const int EchoSize = (2 * sizeof(long)) + sizeof(byte);
    private const int EmptyReportSize = (4 * sizeof(long)) + (3 * sizeof(byte)) + sizeof(int);
    private const int FindingSize = sizeof(int) + sizeof(byte);

    // A follower of release 0.8.0 reads from this byte how long to back off before it replaces a slow leader. This
    // release always sends 0, and restrains such a follower by clearing EchoFlags.AgreesToReplacement.
    private const byte NoBackOff = 0;

    // This keeps sums of received times from overflowing.
    private const long MaxTicks = long.MaxValue / 16;

    public static void Write(IFrameQueue queue, PeerFrame kind, Echo echo, EchoReport report)
    {
        int padding = kind == PeerFrame.EchoReply && echo.IsPadded ? PaddingBytes : 0;
        int reportSize = EmptyReportSize + (report.Findings.Count * FindingSize);
        int size = PeerCodec.HeaderSize + EchoSize + reportSize + padding;
        queue.Append(size, new Frame(kind, echo, report, padding), WriteFrame);
    }

    /// <summary>Reads a frame of either kind, and overwrites <paramref name="report"/>.</summary>
    /// <exception cref="FormatException">The frame is too short.</exception>
    public static Echo Read(ref ByteReader reader, EchoReport report)
    {
        TimeSpan sentAt = ReadTime(ref reader);
        bool isPadded = reader.Byte() != 0;
        TimeSpan minRoundTrip = ReadTime(ref reader);

        report.Term = reader.Long();
        report.Committed = reader.Long();
        report.Wait = ReadTime(ref reader);
        report.TimeToEndLeaderWork = ReadTime(ref reader);
        report.Load = reader.Byte();
        _ = reader.Byte(); // see NoBackOff
        report.Flags = (EchoFlags)reader.Byte();
        report.Findings.Clear();
        for (int left = reader.Count(FindingSize); left > 0; left--)
        {
            int node = reader.Int();
            report.Findings[node] = (Finding)reader.Byte();
        }

        return new Echo(sentAt, isPadded, minRoundTrip > TimeSpan.Zero ? minRoundTrip : null);
    }

    private static void WriteFrame(Span<byte> span, in Frame frame)
    {
        EchoReport report = frame.Report;
        ByteWriter writer = PeerCodec.Begin(span, frame.Kind)
            .Put(frame.Echo.SentAt.Ticks)
            .Put(Convert.ToByte(frame.Echo.IsPadded))
            .Put(frame.Echo.MinRoundTrip?.Ticks ?? 0)
            .Put(report.Term)
            .Put(report.Committed)
            .Put(report.Wait.Ticks)
            .Put(report.TimeToEndLeaderWork.Ticks)
            .Put(report.Load)
            .Put(NoBackOff)
            .Put((byte)report.Flags)
            .Put(report.Findings.Count);
        foreach ((int node, Finding finding) in report.Findings)
            writer = writer.Put(node).Put((byte)finding);

        writer.Skip(frame.Padding, out Span<byte> padding).End();
        padding.Clear();
    }

    private static TimeSpan ReadTime(ref ByteReader reader) => new(Math.Clamp(reader.Long(), 0, MaxTicks));

    private readonly record struct Frame(PeerFrame Kind, Echo Echo, EchoReport Report, int Padding);
}
