using System.Diagnostics;

namespace Redis.Server.Frontend.Memory;

/// <summary>Implements <see cref="IManagedHeap"/> with the .NET garbage collector of this process.</summary>
internal sealed class RuntimeHeap : IManagedHeap
{
    public TimeSpan Clock => Platform.ElapsedSince(0);

    public TimeSpan ProcessorTime => Environment.CpuUsage.TotalTime;

    public long Allocated => GC.GetTotalAllocatedBytes();

    public long UsedBytes => GC.GetTotalMemory(forceFullCollection: false);

    public long ReclaimableBytes
    {
        get
        {
            GCMemoryInfo last = GC.GetGCMemoryInfo(GCKind.Any);
            return last.TotalCommittedBytes - last.HeapSizeBytes + last.FragmentedBytes;
        }
    }

    public void StartBackgroundCollection() => GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false);

    public TimeSpan Compact()
    {
        TimeSpan paused = GC.GetTotalPauseDuration();
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        return GC.GetTotalPauseDuration() - paused;
    }
}
