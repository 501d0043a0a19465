namespace Raft.Storage.Log;

/// <summary>
/// Is notified of how far the log's files are synced. The node records that position outside the log, so that a restart
/// can detect the loss of acknowledged entries.
/// </summary>
/// <remarks>A "change" is a record that alters the log, such as an entry or a truncation.</remarks>
internal interface ILogObserver
{
    /// <summary>Called when the log has been opened, with the end of its last change.</summary>
    void OnRecovered(LogPosition synced);

    /// <summary>Called by the thread that syncs the log, after each batch and before it counts as durable.</summary>
    /// <param name="synced">The end of the synced changes, excluding any marks after them.</param>
    /// <param name="segment">The number of the segment file that is being written.</param>
    /// <param name="isIdle">Whether the batch had no change, so that nothing waits for it.</param>
    void OnWritten(LogPosition synced, uint segment, bool isIdle);
}
