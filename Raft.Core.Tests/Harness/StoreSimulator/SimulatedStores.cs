using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>Starts and calls a <see cref="RaftStore"/> on simulated nodes.</summary>
internal static class SimulatedStores
{
    /// <summary>Starts a cluster, and lets time pass until it has formed. Node 1 leads.</summary>
    public static SimulatedNodes<long> Start(
        int nodes, Func<RaftNodeOptions, RaftNodeOptions>? options = null, WorldSettings? settings = null) =>
        SimulatedNodes.Start(nodes, static _ => new RaftStore(), options, settings);

    extension(SimulatedRaftNode<long> node)
    {
        public RaftStore Store => (RaftStore)node.StateMachine;

        /// <summary>Starts work on a thread of the node's program, where it may block. No time passes.</summary>
        public Task<T> Launch<T>(Func<RaftStore, Task<T>> work)
        {
            RaftStore store = node.Store;
            return node.Begin(_ => RunAsync());

            async Task<T> RunAsync()
            {
                await Platform.Yield();
                return await work(store).ConfigureAwait(false);
            }
        }

        /// <summary>Starts a transaction. No time passes.</summary>
        public Task<T> BeginTransaction<T>(Func<RaftTransaction, T> function) =>
            node.Launch(store => store.RunAsync(function));

        /// <summary>Runs a transaction, and lets time pass until it has ended.</summary>
        public T Transact<T>(Func<RaftTransaction, T> function) => node.Call(_ => node.Store.RunAsync(function));

        /// <inheritdoc cref="Transact{T}"/>
        public void Write(Action<RaftTransaction> function) => node.Call(_ => node.Store.RunAsync(function));

        /// <summary>Reads, and lets time pass until that has ended.</summary>
        public T Query<T>(Func<RaftTransaction, T> function) => node.Call(_ => node.Store.ReadAsync(function));
    }

    extension(RaftTransaction transaction)
    {
        /// <summary>Adds one to a number, and returns the sum.</summary>
        public int Increment(RaftTable<int> table, string key)
        {
            int sum = transaction.GetValueOrDefault(table, key) + 1;
            transaction.Set(table, key, sum);
            return sum;
        }
    }
}
