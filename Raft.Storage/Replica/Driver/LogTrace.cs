using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Writes debug trace lines when the Raft log grows, is compacted or is synced. Not thread-safe: the caller holds the
/// consensus lock.
/// </summary>
internal sealed class LogTrace(RaftTracing tracing)
{
    private EntryId _base;
    private EntryId _last;
    private EntryId _durable;

    /// <summary>Traces what has changed since the last call. Called after each input to Raft.</summary>
    public void OnStep(RaftLog log)
    {
        if (!tracing.IsEnabled(RaftTrace.RaftLog))
            return;

        if (log.Base != _base)
            tracing.Write(RaftTrace.RaftLog, $"begins after {log.Base}, which is in a snapshot");

        if (log.Last != _last)
            tracing.Write(RaftTrace.RaftLog, $"ends with {log.Last}, before with {_last}");

        if (log.Durable != _durable)
            tracing.Write(RaftTrace.RaftLog, $"is on disk up to {log.Durable}");

        _base = log.Base;
        _last = log.Last;
        _durable = log.Durable;
    }
}
