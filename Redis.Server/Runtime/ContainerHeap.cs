using System.Globalization;

namespace Redis.Server.Runtime;

/// <summary>
/// Gives the heap its share of a container (<see cref="HeapBudget.HeapFor"/>). By default the runtime limits the heap
/// to three quarters of the container, and most of the last quarter would stay unused. A limit that the operator has
/// set stays as it is.
/// </summary>
/// <remarks>
/// The limit is raised in the running process if possible, and otherwise by re-executing the program.
/// </remarks>
internal static class ContainerHeap
{
    private const string LimitVariable = "DOTNET_GCHeapHardLimit";

    // When the program re-executes itself with a larger heap, this variable holds the runtime's original limit.
    private const string EarlierLimitVariable = "REDIS_RAFT_EARLIER_HEAP";

    // Rejoining a cluster starts a second node in the same process, whose heap must stay as it is.
    private static bool _isSized;

    private static bool IsSetByOperator =>
        Environment.GetEnvironmentVariables().Keys.Cast<string>().Any(static name =>
            name.StartsWith(LimitVariable, StringComparison.Ordinal)
            || name.StartsWith("COMPlus_GCHeapHardLimit", StringComparison.Ordinal))
        || AppContext.GetData("System.GC.HeapHardLimit") is not null
        || AppContext.GetData("System.GC.HeapHardLimitPercent") is not null;

    /// <summary>Sizes a node's heap, and sets the defaults that follow from it.</summary>
    /// <param name="options">The node's options.</param>
    /// <param name="modules">Its modules.</param>
    /// <param name="mayReexecute">Whether the program may re-execute itself; false if it has read standard
    /// input.</param>
    public static void Apply(ServerOptions options, IEnumerable<ServerModule> modules, bool mayReexecute)
    {
        // Do not enlarge the heap if the data directory is in memory (tmpfs), or if the node runs a program that stores
        // backups. Both need the rest of the container's memory.
        long? directoryBytes = MemoryDirectory.SizeOf(options.Directory);
        Size(mayReexecute, () => directoryBytes is null && !modules.Any(module => module.RunsPrograms(options)));
        HeapBudget.Apply(options, NodeHeap.OfProcess);
        if (directoryBytes is { } size)
            MemoryDirectory.Apply(options, size);
    }

    /// <summary>Sizes the heap of a subcommand. Call it before any limit is derived from the heap's size.</summary>
    public static void Enlarge() => Size(mayReexecute: true, static () => true);

    private static void Size(bool mayReexecute, Func<bool> mayEnlarge)
    {
        if (_isSized)
            return;

        _isSized = true;
        NodeHeap heap = NodeHeap.OfProcess;
        if (long.TryParse(Environment.GetEnvironmentVariable(EarlierLimitVariable), CultureInfo.InvariantCulture,
            out long earlier))
        {
            // This run is the re-execution, and already has the larger heap.
            NodeHeap.OfProcess = heap with { EarlierBytes = earlier };
            return;
        }

        // A larger heap leaves less memory for the rest of the process. ResidentLimit guards that memory only on Linux,
        // so other systems keep the default.
        long wanted = HeapBudget.HeapFor(HeapBudget.ContainerOfDefault(heap.Bytes));
        bool isTooSmall = heap.IsLimited && wanted > heap.Bytes;
        if (!isTooSmall || !OperatingSystem.IsLinux() || IsSetByOperator || !mayEnlarge())
            return;

        AppContext.SetData("GCHeapHardLimit", (ulong)wanted);
        GC.RefreshMemoryLimit();
        NodeHeap enlarged = NodeHeap.Measure();
        if (enlarged.Bytes != heap.Bytes)
        {
            NodeHeap.OfProcess = enlarged with { EarlierBytes = heap.Bytes };
        }
        else if (mayReexecute && Reexecution.IsSupported)
        {
            // The refresh had no effect. With DOTNET_GCTotalPhysicalMemory, the runtime reads its limits only when it
            // starts. It expects this one in hexadecimal.
            Reexecution.Run((LimitVariable, wanted.ToString("x", CultureInfo.InvariantCulture)),
                (EarlierLimitVariable, heap.Bytes.ToString(CultureInfo.InvariantCulture)));
        }
    }
}
