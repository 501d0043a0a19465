using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Raft.Storage.LowLevel;

/// <summary>
/// A monotonic clock that keeps counting while the machine sleeps. Leader leases need that: with a clock that stops, a
/// leader that wakes up would serve stale reads.
/// </summary>
internal sealed partial class BootClock : TimeProvider
{
    public static readonly BootClock Instance = new();

    private const int LinuxBootTime = 7; // CLOCK_BOOTTIME; CLOCK_MONOTONIC stops during sleep
    private const int AppleMonotonicRaw = 4; // CLOCK_MONOTONIC_RAW

    private static readonly int ClockId = OperatingSystem.IsLinux() ? LinuxBootTime
        : OperatingSystem.IsMacOS() ? AppleMonotonicRaw
        : -1;

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <summary>The time since an arbitrary fixed origin. Only differences are meaningful.</summary>
    public static TimeSpan Now
    {
        get
        {
            if (ClockId >= 0 && GetTime(ClockId, out TimeSpec time) == 0)
            {
                return new TimeSpan(
                    (time.Seconds * TimeSpan.TicksPerSecond) + (time.Nanoseconds / TimeSpan.NanosecondsPerTick));
            }

            return Stopwatch.GetElapsedTime(0); // on Windows the performance counter, which counts sleep, too
        }
    }

    public override long GetTimestamp() => Now.Ticks;

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    [SuppressGCTransition]
    private static partial int GetTime(int clock, out TimeSpec time);

    private readonly record struct TimeSpec(long Seconds, long Nanoseconds);
}
