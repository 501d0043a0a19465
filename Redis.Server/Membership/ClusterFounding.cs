using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Makes this node the first member of a cluster, until that is on disk; a start after a crash in between goes on with
/// it. Data that moved in is in no log: it is safe, and others may join, once it is in a snapshot.
/// </summary>
internal sealed class ClusterFounding(
    Consensus consensus, Application application, GroupUpgrade upgrade, SharedOptions sharedOptions,
    Func<Task> assignSlots, SnapshotManager snapshots, ServerOptions options)
{
    /// <summary>
    /// Whether the log belongs to an INIT that may have been interrupted: it has no data, and no other member.
    /// </summary>
    public static bool MayMoveIn(RaftLog log)
    {
        const int few = 100;
        if (log.Base.Index > 0 || log.Last.Index > few)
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

    public async Task RunAsync(MemberFiles files, bool movesIn)
    {
        if (files.Log!.Last.Index == 0)
            consensus.Step(server => server.Bootstrap(options.AdvertisedAddress));

        while ((movesIn ? application.AppliedIndex : consensus.Read((server, _) => server.Cursors.Committed, 0L)) == 0)
            await Platform.Delay(TimeSpan.FromMilliseconds(1)).ConfigureAwait(false);

        upgrade.Offer();
        sharedOptions.Offer(); // so that they are in effect for the first command of a client
        await assignSlots().ConfigureAwait(false);
        if (movesIn && await snapshots.TakeAsync(keepsTail: false, waits: true).ConfigureAwait(false) is { } failure)
            throw new StorageException($"The data that moved in could not be made the cluster's first snapshot: {failure}");

        consensus.Step(_ => files.Founded());
    }
}
