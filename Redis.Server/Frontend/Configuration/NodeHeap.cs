namespace Redis.Server.Frontend.Configuration;

/// <summary>The size of a node's managed heap, from which all its memory limits follow.</summary>
/// <param name="Bytes">The heap's hard limit, or else the machine's memory.</param>
/// <param name="IsLimited">Whether there is a hard limit, as in a container.</param>
/// <param name="EarlierBytes">
/// The smaller heap that the runtime chose, and that releases up to 0.6.0 keep; null if the heap was not enlarged.
/// </param>
internal sealed record NodeHeap(long Bytes, bool IsLimited, long? EarlierBytes = null)
{
    private static NodeHeap _ofProcess = Measure();

    /// <summary>What a simulated node has in place of the process's heap, on every machine.</summary>
    public static NodeHeap Simulated { get; } = new(16L << 30, IsLimited: false);

    /// <summary>
    /// The heap of this process. The host replaces it once, before anything is sized by it. Do not keep its size in a
    /// static field, which simulated nodes would share with real ones.
    /// </summary>
    public static NodeHeap OfProcess
    {
        get => Platform.IsSimulated ? Simulated : _ofProcess;
        set => _ofProcess = value;
    }

    /// <summary>The heap that the runtime chose: three quarters of a container.</summary>
    public long DefaultBytes => EarlierBytes ?? Bytes;

    /// <summary>Asks the runtime for the present heap.</summary>
    public static NodeHeap Measure() => new(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes,
        IsLimited: GC.GetConfigurationVariables().GetValueOrDefault("GCHeapHardLimit") is long and > 0);

    /// <summary>
    /// The smaller heap that counts during an upgrade, while other members still run the earlier release and this
    /// node may be rolled back to it. Null if <see cref="Bytes"/> applies.
    /// </summary>
    public long? EarlierBytesIn(int version) => version < GroupVersion.LargerShares ? EarlierBytes : null;
}
