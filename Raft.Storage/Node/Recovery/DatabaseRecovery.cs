using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>Keeps the writes of a state machine's own database that the node's files lack.</summary>
/// <remarks>
/// A database may be ahead of the log after any crash, and the leader then resends the entries. Only after an accepted
/// loss may it become the snapshot, because the members and tokens of the missing entries are unknown.
/// </remarks>
internal sealed class DatabaseRecovery<TResult>(
    ReplicaFiles files, DurableState<TResult> durable, StateMachineSnapshots<TResult> snapshots,
    TokenResults<TResult> results, StateMachineWatchdog watchdog, RaftNodeOptions options, ILogger logger)
{
    private const long BatchBytes = 4 * 1024 * 1024;

    private ClusterConfiguration OnlyThisNode => ClusterConfiguration.Empty.With(
        new Member(files.Identity.NodeId, IsVoter: true, options.Address, files.Identity.StoreId));

    /// <summary>
    /// On a founder, makes the database the first snapshot. The log begins after it, so every other member gets the
    /// rows that the database had before its first start. An interrupted attempt is repeated.
    /// </summary>
    public void SaveFirstState(RaftLog log)
    {
        bool hasHistory = log.Last.Index > 0 || files.Snapshots.Exists || durable.CheckpointIndex > 0;
        if (!files.Identity.IsFounding || hasHistory)
            return;

        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        EntryId first = new(files.Identity.Term + 1, Index: 1);
        files.SaveTermAndVote(first.Term, votedFor: 0);
        durable.Store(EntryId.None); // SaveFiles may rely on an earlier Commit
        try
        {
            Write(first, time: 0, OnlyThisNode);
            durable.Store(first);
        }
        catch (IOException failure) when (IsFaultOfProgram(failure.InnerException))
        {
            logger.LogWarning("The database's existing rows reach no other node. {Reason}", failure.Message);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The database cannot become the first snapshot: {failure.Message}", failure);
        }
    }

    /// <summary>On a node that has lost its identity, saves the database as the snapshot, unless it is older.</summary>
    public bool TrySaveWithoutLog()
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(files.Directory, clusterId: null, results);
        if (durable.CheckpointIndex == 0 || durable.CheckpointIndex < snapshot.Last.Index)
            return false;

        Write(durable.Checkpoint, snapshot.Intact?.Time ?? 0, snapshot.Members);
        return true;
    }

    /// <summary>Records that the database has the state of a new cluster's snapshot, and so needs no restore.</summary>
    public void Adopt(EntryId last) => durable.Store(last);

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
    public EntryId? SaveIfNeeded(RaftLog log)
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
            hasAllResults &= TryRestoreResult(entry);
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

        Write(checkpoint, time, MembersAt(checkpoint.Index, log, snapshot) ?? OnlyThisNode);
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

    private bool TryRestoreResult(in LogEntry entry)
    {
        if (entry.Type != EntryType.Application || options.SkippedEntries.Contains(entry.Index))
            return true;

        ReadOnlyMemory<byte> payload = entry.Payload;
        ProposalEntries.Header.Remove(ref payload);
        return TokenEntry.VersionOf(payload.Span) is not null
            || durable.TryRestoreResult(entry with { Payload = payload }, results);
    }

    /// <summary>
    /// Whether SaveFiles is a stub or has a bug, which no further start would cure. Earlier releases ran such programs.
    /// A database reports its own failures with one of the listed types, or with a type of its own.
    /// </summary>
    private static bool IsFaultOfProgram(Exception? cause) => cause is SystemException
        and not (IOException or UnauthorizedAccessException or InvalidDataException or InvalidOperationException
            or ExternalException or TimeoutException or OperationCanceledException or OutOfMemoryException);

    private void Write(EntryId last, long time, ClusterConfiguration members)
    {
        SnapshotCapture capture = snapshots.Capture(last, time, members);
        try
        {
            using SnapshotStream file = files.Snapshots.Create(last);
            file.Commit(capture.Write(file));
        }
        finally
        {
            capture.Release?.Invoke();
            watchdog.Enter(StateMachineActivity.Idle);
        }
    }
}
