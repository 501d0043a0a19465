using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Bootstraps a cluster with this node as its only member; an interrupted bootstrap is resumed after the restart. Data
/// imported from a Redis file is in no log entry, so the bootstrap is complete only once that data is in a snapshot.
/// </summary>
internal sealed class ClusterBootstrap(
    Consensus consensus, ServerApplyLoop applyLoop, GroupUpgrade upgrade, DataOptionsProposer dataOptions,
    NewCluster cluster, SnapshotManager snapshots, ServerOptions options)
{
    /// <summary>
    /// Whether a Redis's data may still be imported: the log holds no writes and names no other member. That is also
    /// the case after an interrupted bootstrap.
    /// </summary>
    public static bool MayImport(RaftLog log)
    {
        // A bootstrap writes only a few entries, so a longer log need not be searched.
        const int maxBootstrapEntries = 100;
        if (log.Base.Index > 0 || log.Last.Index > maxBootstrapEntries)
            return false;

        for (long index = 1; index <= log.Last.Index; index++)
        {
            LogEntry entry = log.Slice(index, 1, long.MaxValue).Span[0];
            if (entry.Type == EntryType.Application
                || (entry.Type == EntryType.Configuration
                    && ClusterConfiguration.Decode(entry.Payload.Span).Members.Count > 1))
            {
                return false;
            }
        }

        return true;
    }

    public async Task RunAsync(ReplicaFiles files, bool hasImported)
    {
        if (files.Log!.Last.Index == 0)
            consensus.Step(server => server.Bootstrap(options.AdvertisedAddress));

        // Wait until the first entry is committed. After an import it must also be applied, so that the snapshot below
        // covers it.
        long Progress() =>
            hasImported ? applyLoop.AppliedIndex : consensus.Read((server, _) => server.Cursors.Committed, 0L);
        while (Progress() == 0)
            await Platform.Delay(TimeSpan.FromMilliseconds(1)).ConfigureAwait(false);

        // Propose the group version and the replicated options. The options must be in effect before a client's first
        // command.
        upgrade.ProposeIfDue();
        dataOptions.ProposeIfChanged();
        foreach (ServerModule module in options.Modules.OfType<ServerModule>())
            await module.OnBootstrappedAsync(cluster).ConfigureAwait(false);

        if (hasImported)
            await SaveImportAsync().ConfigureAwait(false);

        consensus.Step(_ => files.MarkBootstrapComplete());
    }

    /// <summary>Saves the imported data in a snapshot, and discards the log entries before that snapshot.</summary>
    private async Task SaveImportAsync()
    {
        // A snapshot records the encodings of all values only once the group version has been applied.
        long last = consensus.Read((server, _) => server.Cursors.Last, 0L);
        while (applyLoop.AppliedIndex < last && consensus.Replica.IsStarted)
            await Platform.Delay(TimeSpan.FromMilliseconds(1)).ConfigureAwait(false);

        if (await snapshots.TakeAsync(keepsTail: false, waits: true).ConfigureAwait(false) is { } failure)
            throw new StorageException($"The imported data could not be saved as the first snapshot: {failure}");

        // An ordinary compaction may keep entries for the log archive. Discard them, because a node that replayed them
        // instead of loading the snapshot would lack the imported data.
        consensus.Step(server => server.CompactLog(last));
    }
}
