namespace Redis.Server;

/// <summary>For those who want a snapshot of this node: operators, plain replicas, a log that has grown.</summary>
internal sealed class SnapshotOrders(SnapshotTaking taking, Admission admission, NodeStates states)
{
    /// <summary>Takes one, if it waits behind one in progress; null when it is done, otherwise why not.</summary>
    public Task<string?> TakeAsync(bool keepsTail, bool waits = false) =>
        admission.State == NodeState.Loading ? Task.FromResult<string?>("the node is loading its data")
        : waits ? taking.RunNextAsync(states.Files!.Snapshots, keepsTail)
        : taking.RunAsync(states.Files!.Snapshots, keepsTail);

    /// <summary>The latest one's file.</summary>
    public Stream OpenLatest() => states.Files!.Snapshots.OpenRead();
}
