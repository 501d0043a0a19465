using System.Globalization;

namespace Redis.Server.Runtime;

/// <summary>
/// Gives the heap its share of a container (<see cref="HeapBudget.HeapFor"/>). The runtime's three quarters would leave
/// most of the rest unused. A limit that the operator has set stays as it is.
/// </summary>
internal static class ContainerHeap
{
    private const string LimitVariable = "DOTNET_GCHeapHardLimit";

    // Passes the runtime's own limit on to a new run of the program.
    private const string EarlierLimitVariable = "REDIS_RAFT_EARLIER_HEAP";

    /// <summary>The limit that the runtime had chosen, if the heap has been enlarged.</summary>
    private static long? EarlierLimit { get; set; } = long.TryParse(
        Environment.GetEnvironmentVariable(EarlierLimitVariable), CultureInfo.InvariantCulture, out long bytes)
            ? bytes : null;

    private static bool IsSetByOperator =>
        Environment.GetEnvironmentVariables().Keys.Cast<string>().Any(static name =>
            name.StartsWith(LimitVariable, StringComparison.Ordinal)
            || name.StartsWith("COMPlus_GCHeapHardLimit", StringComparison.Ordinal))
        || AppContext.GetData("System.GC.HeapHardLimit") is not null
        || AppContext.GetData("System.GC.HeapHardLimitPercent") is not null;

    /// <summary>Sizes a node's heap, and sets the defaults that follow from it.</summary>
    /// <param name="options">The node's options.</param>
    /// <param name="modules">Its modules.</param>
    /// <param name="mayReexecute">Whether a new run of the program would get the same input.</param>
    public static void Apply(ServerOptions options, IEnumerable<ServerModule> modules, bool mayReexecute)
    {
        // The files of a tmpfs, or a storage program, need the rest of the container.
        long? directoryBytes = MemoryDirectory.SizeOf(options.Directory);
        if (directoryBytes is null && !modules.Any(module => module.RunsPrograms(options)))
            Enlarge(mayReexecute);

        HeapBudget.Apply(options, HeapBudget.Limit, EarlierLimit);
        if (directoryBytes is { } size)
            MemoryDirectory.Apply(options, size);
    }

    /// <summary>Call it before anything is sized by the heap.</summary>
    /// <param name="mayReexecute">Whether a new run of the program would get the same input.</param>
    public static void Enlarge(bool mayReexecute)
    {
        // Only on Linux does a ResidentLimit watch over the smaller remainder.
        long limit = HeapBudget.Limit, wanted = HeapBudget.HeapFor(HeapBudget.ContainerOfDefault(limit));
        if (EarlierLimit is not null || wanted <= limit || !OperatingSystem.IsLinux() || IsSetByOperator)
            return;

        if (HeapBudget.TrySetLimit(wanted))
        {
            EarlierLimit = limit;
        }
        else if (mayReexecute && Reexecution.IsSupported)
        {
            // With DOTNET_GCTotalPhysicalMemory, the runtime reads its limits only when it starts.
            Reexecution.Run((LimitVariable, wanted.ToString("x", CultureInfo.InvariantCulture)),
                (EarlierLimitVariable, limit.ToString(CultureInfo.InvariantCulture)));
        }
    }
}
