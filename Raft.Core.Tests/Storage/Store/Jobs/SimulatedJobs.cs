using System.Diagnostics.Metrics;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Starts workers and other loops on simulated nodes.</summary>
internal static class SimulatedJobs
{
    extension(SimulatedRaftNode<long> node)
    {
        /// <summary>The index of the last entry that it has applied.</summary>
        public long Applied => node.Node.Member.Replica.Loop.AppliedIndex;

        /// <summary>Starts a worker. No time passes.</summary>
        public Task Work<T>(
            RaftQueue<T> queue, Func<RaftJob<T>, CancellationToken, Task> handler, int concurrency = 1,
            CancellationToken stop = default) =>
            node.Begin(_ => node.Store.RunWorkerAsync(queue, handler, concurrency, stop));

        /// <summary>Starts a worker whose handler returns at once. No time passes.</summary>
        public Task Work<T>(RaftQueue<T> queue, Action<RaftJob<T>> handler, int concurrency = 1) =>
            node.Work(queue, (job, _) =>
            {
                handler(job);
                return Task.CompletedTask;
            }, concurrency);

        /// <summary>The rows of all tables of a queue, as the node has applied them.</summary>
        public long RowsOf<T>(RaftQueue<T> queue) =>
            ((string[])[queue.Tables.Bodies, queue.Tables.Due, queue.Tables.Leased, queue.Tables.Dead])
                .Sum(node.Store.Engine.Snapshot.Count);

        /// <summary>Replaces the cluster by one that has only this node, and begins with a backup.</summary>
        public void RestoreAlone(SimulatedNodes<long> cluster, Stream backup)
        {
            cluster.Nodes.Where(other => other != node).ToList().ForEach(other => other.Destroy());
            node.ConfigureNode = options => options with { Members = [options.Address] };
            node.Restore(backup);
            node.Start();
        }
    }
}

/// <summary>Sums up the counters of all nodes of one cluster, and counts the values of their histograms.</summary>
internal sealed class ClusterCounters : IDisposable
{
    private readonly string _cluster = $"{Guid.NewGuid()}";
    private readonly Dictionary<string, long> _counts = [];
    private readonly MeterListener _listener = new();

    public ClusterCounters()
    {
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            if (!instrument.IsObservable && instrument.Meter.Tags?.Any(tag => _cluster.Equals(tag.Value)) == true)
                listener.EnableMeasurementEvents(instrument);
        };
        _listener.SetMeasurementEventCallback<long>((instrument, value, _, _) => Add(instrument.Name, value));
        _listener.SetMeasurementEventCallback<double>((instrument, _, _, _) => Add(instrument.Name, 1));
        _listener.Start();
    }

    public long this[string instrument] => _counts.GetValueOrDefault(instrument);

    public RaftNodeOptions Configure(RaftNodeOptions options) => options with { ClusterName = _cluster };

    public void Dispose() => _listener.Dispose();

    private void Add(string instrument, long value) => _counts[instrument] = this[instrument] + value;
}
