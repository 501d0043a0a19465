using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Counts what happens to the transactions of one node's callers.</summary>
internal sealed class StoreMeter(NodeMeter meter)
{
    public Action OnCommit { get; } = meter.AddCounter("raft.store.commits", "Transactions that have written.");

    public Action OnConflict { get; } =
        meter.AddCounter("raft.store.conflicts", "Commits that failed because another had changed what they read.");

    public Action OnRerun { get; } =
        meter.AddCounter("raft.store.reruns", "Runs of a function after the first of its call.");

    public Action OnTurnWait { get; } =
        meter.AddCounter("raft.store.turn.waits", "How often a transaction has waited for this node's turn.");
}
