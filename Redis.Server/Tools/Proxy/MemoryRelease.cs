using Redis.Server.Proxy;

namespace Redis.Server.Tools.Proxy;

/// <summary>
/// Returns the memory of large requests and replies to the system. The proxy hardly allocates otherwise, so no garbage
/// collection would come by itself.
/// </summary>
internal static class MemoryRelease
{
    private const long ToleratedGrowth = 24 * 1024 * 1024;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(3);

    public static Timer Start(ProxyHost host)
    {
        long settled = Environment.WorkingSet;
        return new Timer(_ => ReleaseIfGrown(), null, Interval, Interval);

        long Unbuffered() => Environment.WorkingSet - host.Read(static core => core.BufferedBytes);

        void ReleaseIfGrown()
        {
            if (Unbuffered() - settled < ToleratedGrowth)
                return;

            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
            settled = Unbuffered();
        }
    }
}
