namespace Raft.Storage.Log;

/// <summary>
/// A position in the log's files: a segment number and a byte offset. Segment files are recycled, but their numbers are
/// never reused. Every record stores its own position, so a leftover record in a recycled file is recognized by its old
/// segment number.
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
