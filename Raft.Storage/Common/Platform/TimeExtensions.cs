namespace Raft.Storage.LowLevel;

/// <summary>Monotonic time since an arbitrary origin.</summary>
internal static class TimeExtensions
{
    internal static TimeSpan Elapsed(this TimeProvider time) => time.GetElapsedTime(0);

    /// <summary>The monotonic time in milliseconds.</summary>
    public static long Milliseconds(this TimeProvider time) =>
        time.GetTimestamp() / (time.TimestampFrequency / 1000);
}
