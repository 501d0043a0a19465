using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>Keeps the writes of a state machine's own database that the node's files have lost.</summary>
/// <remarks>
/// A database may be ahead of the log after any crash, and the leader then resends the entries. Only after an accepted
/// loss may it become the snapshot, because the members and tokens of the missing entries are unknown.
/// </remarks>
internal sealed class DatabaseRecovery<TResult>(
    ReplicaFiles files, DurableState<TResult> durable, RaftNodeOptions options)
{
    private const long BatchBytes = 4 * 1024 * 1024;

    /// <summary>A sole voter would put entries of its own in the place of those that only the database has.</summary>
    public void EnsureLeaderCanResend(RaftLog log)
    {
        if (!durable.IsMissingFrom(log))
            return;

        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(files.Directory, files.Identity.ClusterId);
        if (durable.CheckpointIndex <= snapshot.Last.Index || log.Base.Index > snapshot.Last.Index)
            return;

        IEnumerable<int>? voters = MembersAt(log.Last.Index, log, snapshot)?.Members
            .Where(member => member.IsVoter).Select(member => member.Id);
        if (voters?.SequenceEqual([files.Identity.NodeId]) == true)
        {
            string finding = durable.DescribeLead(log);
            throw new StorageException($"{finding} Put back the newer log, if you have it.") { Finding = finding };
        }
    }

    /// <summary>Saves the database as the snapshot, unless the snapshot and the log lead to the same state.</summary>
    public EntryId? SaveIfNeeded(
        RaftLog log, StateMachineSnapshots<TResult> snapshots, TokenResults<TResult> results, ILogger logger)
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        EntryId checkpoint = durable.Checkpoint;
        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(files.Directory, files.Identity.ClusterId, results);
        if (checkpoint.Index <= snapshot.Last.Index)
            return null;

        bool hasAllResults = true;
        long time = snapshot.Intact?.Time ?? 0;
        foreach (LogEntry entry in EntriesOf(log, snapshot.Last.Index, checkpoint.Index))
        {
            time = Math.Max(time, entry.Time);
            hasAllResults &= TryRestoreResult(entry, results);
        }

        bool hasAllEntries = log.Base.Index <= snapshot.Last.Index && !durable.IsMissingFrom(log);
        if (hasAllEntries && hasAllResults)
            return null;

        // Applying the entries again also brings their results back.
        if (hasAllEntries && snapshot.Intact is not null)
        {
            durable.ForgetCheckpoint();
            return null;
        }

        if (checkpoint.Term > files.Identity.Term)
            files.SaveTermAndVote(checkpoint.Term, votedFor: 0);

        Member self = new(files.Identity.NodeId, IsVoter: true, options.Address, files.Identity.StoreId);
        ClusterConfiguration members =
            MembersAt(checkpoint.Index, log, snapshot) ?? ClusterConfiguration.Empty.With(self);
        Write(snapshots.Capture(checkpoint, time, members), checkpoint);
        logger.LogWarning(
            "The database, up to entry {Entry}, has become the snapshot. The tokens of lost entries are forgotten",
            checkpoint);
        return checkpoint;
    }

    private static ClusterConfiguration? MembersAt(long index, RaftLog log, SurvivorSnapshot snapshot)
    {
        ClusterConfiguration? members = snapshot.Intact?.Configuration;
        foreach (LogEntry entry in EntriesOf(log, snapshot.Last.Index, index))
        {
            if (entry.Type == EntryType.Configuration)
                members = ClusterConfiguration.Decode(entry.Payload.Span);
        }

        return members;
    }

    private static IEnumerable<LogEntry> EntriesOf(RaftLog log, long after, long through)
    {
        long last = Math.Min(through, log.Last.Index);
        for (long next = Math.Max(after, log.Base.Index) + 1; next <= last;)
        {
            LogEntry[] batch = log.Slice(next, int.CreateSaturating(last - next + 1), BatchBytes).ToArray();
            foreach (LogEntry entry in batch)
                yield return entry;

            next += batch.Length;
        }
    }

    private bool TryRestoreResult(in LogEntry entry, TokenResults<TResult> results)
    {
        if (entry.Type != EntryType.Application || options.SkippedEntries.Contains(entry.Index))
            return true;

        ReadOnlyMemory<byte> payload = entry.Payload;
        ProposalEntries.Header.Remove(ref payload);
        return TokenEntry.VersionOf(payload.Span) is not null
            || durable.TryRestoreResult(entry with { Payload = payload }, results);
    }

    private void Write(SnapshotCapture capture, EntryId last)
    {
        try
        {
            using SnapshotStream file = files.Snapshots.Create(last);
            file.Commit(capture.Write(file));
        }
        finally
        {
            capture.Release?.Invoke();
        }
    }
}
