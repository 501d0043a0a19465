namespace Raft.Storage;

/// <summary>
/// A position in the log's files: a segment number and a byte offset. Segment numbers are never reused, so a record
/// that stores its own position cannot be mistaken for a stale one in a recycled file.
/// </summary>
internal readonly record struct LogPosition(uint Segment, uint Offset) : IComparable<LogPosition>
{
    public ulong Packed => ((ulong)Segment << 32) | Offset;

    public static LogPosition Unpack(ulong packed) => new((uint)(packed >> 32), (uint)packed);

    public static bool operator <(LogPosition left, LogPosition right) => left.Packed < right.Packed;

    public static bool operator >(LogPosition left, LogPosition right) => left.Packed > right.Packed;

    public static bool operator <=(LogPosition left, LogPosition right) => left.Packed <= right.Packed;

    public static bool operator >=(LogPosition left, LogPosition right) => left.Packed >= right.Packed;

    public LogPosition Plus(long bytes) => this with { Offset = checked((uint)(Offset + bytes)) };

    public int CompareTo(LogPosition other) => Packed.CompareTo(other.Packed);
}
