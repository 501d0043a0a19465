using System.Runtime.CompilerServices;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Warms up the JIT compiler by running one failover on an in-memory cluster when the process starts. Otherwise the
/// election code would be compiled during the first real failover, and compiling it takes longer than the election
/// itself.
/// </summary>
internal static class JitWarmUp<TResult>
{
    private static int _hasBegun;

    /// <summary>Starts the warm-up in the background, once per process.</summary>
    public static void Begin()
    {
        // A failed warm-up is harmless. The continuation only marks its exception as observed.
        if (RuntimeFeature.IsDynamicCodeCompiled && Interlocked.Exchange(ref _hasBegun, 1) == 0)
            _ = Task.Run(RunAsync).ContinueWith(static done => done.Exception, TaskScheduler.Default);
    }

    /// <summary>
    /// Starts three nodes and stops the leader. Before and after the failover, every running node proposes and reads.
    /// </summary>
    public static async Task RunAsync()
    {
        RaftTestCluster<TResult> cluster = await RaftTestCluster.StartAsync(
            3, static _ => new EmptyStateMachine(), static options => options with { IsWarmUp = true })
            .ConfigureAwait(false);
        await using (cluster.ConfigureAwait(false))
        {
            int leader = await cluster.LeaderAsync().ConfigureAwait(false);
            int[] others = [.. Enumerable.Range(0, cluster.Count).Where(node => node != leader)];
            await CallAllAsync(cluster, [leader, .. others]).ConfigureAwait(false);
            await cluster.StopAsync(leader).ConfigureAwait(false);
            await CallAllAsync(cluster, others).ConfigureAwait(false);
        }
    }

    private static Task CallAllAsync(RaftTestCluster<TResult> cluster, int[] nodes) =>
        Task.WhenAll(nodes.Select(async node =>
        {
            await cluster[node].ProposeAsync(new byte[1]).ConfigureAwait(false);
            await cluster[node].ReadAsync(static () => 0).ConfigureAwait(false);
        }));

    private sealed class EmptyStateMachine : IStateMachine<TResult>
    {
        public TResult Apply(in LogEntry entry) => default!;

        public void Save(Stream snapshot)
        {
            // There is no state.
        }

        public void Restore(Stream snapshot)
        {
            // There is no state.
        }
    }
}
