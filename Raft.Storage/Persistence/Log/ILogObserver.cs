namespace Raft.Storage.Log;

/// <summary>Learns how much of the log's files no crash can take away.</summary>
internal interface ILogObserver
{
    /// <summary>Called when the log has been opened, with the end of its last change.</summary>
    void OnRecovered(LogPosition synced);

    /// <summary>Called on the syncer's thread after each batch, before its entries count as durable.</summary>
    /// <param name="synced">How far the changes are synced. Marks after them are left out: they hold no data.</param>
    /// <param name="segment">The segment that is being written.</param>
    /// <param name="isIdle">Whether the batch had no change, so that nothing waits for it.</param>
    void OnWritten(LogPosition synced, uint segment, bool isIdle);
}
