namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// The memory and processor time that this process uses. A simulated node shares its process with the tests, so it
/// gets constants. Otherwise a seed would take another course on each run.
/// </summary>
internal static class ProcessUsage
{
    private const long SimulatedResidentBytes = 64 << 20;

    /// <summary>The objects on the managed heap, including garbage.</summary>
    public static long ObjectBytes => Platform.IsSimulated ? 0 : GC.GetTotalMemory(forceFullCollection: false);

    /// <summary>The memory that the managed heap had committed after the last collection.</summary>
    public static long CommittedBytes => Platform.IsSimulated ? 0 : GC.GetGCMemoryInfo().TotalCommittedBytes;

    public static long ResidentBytes => Platform.IsSimulated ? SimulatedResidentBytes : Environment.WorkingSet;

    public static Environment.ProcessCpuUsage Cpu => Platform.IsSimulated ? default : Environment.CpuUsage;
}
