using Raft.Core;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Replays archived log entries for a point-in-time restore. It runs a node without network connections, and sends it
/// the entries in AppendEntries requests, as a leader would. Entries are thus applied by the same code as in the
/// cluster. The node compacts its log by itself, so memory and disk use do not grow with the length of a replay.
/// </summary>
internal sealed class ReplayNode : IDisposable
{
    /// <summary>
    /// The snapshot's file name in the directory. At first the file is the base snapshot, from which the replay starts.
    /// After <see cref="Finish"/> it holds the result.
    /// </summary>
    public const string SnapshotName = "dump.rdb";

    // No member has these ids, so that the replayed membership changes never concern this node.
    private const int NodeId = 2_000_000_001;
    private const int LeaderId = 2_000_000_002;

    private const string LogName = "redisraft.db";
    private const int BatchBytes = 1 << 20;
    private const int EntryOverhead = 64;
    private const int MaxUnappliedBatches = 16;

    private static readonly TimeSpan MaxStall = TimeSpan.FromSeconds(1);

    private readonly IIsolatedNode _node;
    private readonly IReadOnlyList<ServerModule> _modules;
    private readonly List<EntryPart> _skips;
    private readonly CancellationToken _stop;
    private readonly List<LogEntry> _batch = [];

    // The last index of each batch that was sent, but may not be applied yet.
    private readonly Queue<long> _unapplied = new();
    private long _batchBytes;
    private EntryId _sent;

    public ReplayNode(ToolContext context, string directory, string groupId, EntryId start, List<EntryPart> skips,
        CancellationToken stop)
    {
        using (ReplicaFiles files = new(directory, LogName, SnapshotName))
        {
            files.SaveIdentity(groupId, NodeId, isFounding: false);
            files.SaveTermAndVote(start.Term, votedFor: 0);
        }

        _modules = context.Modules;
        _sent = start;
        _skips = skips;
        _stop = stop;
        _node = context.CreateIsolatedNode(CommandLine.Parse(_modules,
            ["--dir", directory, "--dbfilename", SnapshotName, "--raft.addr", "127.0.0.1:1", "--raft.log-fsync", "no",
                "--raft.log-max-file-size", "1gb"], TextReader.Null));
        try
        {
            _node.OpenAsync().WaitAsync(stop).GetAwaiter().GetResult();
            skips.ForEach(_node.Skip);
        }
        catch
        {
            _node.Dispose();
            throw;
        }
    }

    /// <summary>Appends the next entry as committed. Its payload must stay valid.</summary>
    public void Append(in LogEntry entry)
    {
        // The log records a skip only after the skipped entry, which may be applied here by then. So the archive also
        // announces each skip in a file of its own, and the constructor must have been given it.
        if (EntryHolds.SkipOf(entry, EntryPayload.Skip) is { } skipped
            && !_skips.Exists(known => (known.Index, known.Ordinal) == (skipped.Index, skipped.Ordinal)))
        {
            throw new IOException($"entry {skipped.Index} was skipped, but the archive lacks the file that says so");
        }

        _batch.Add(entry);
        _batchBytes += entry.Payload.Length + EntryOverhead;
        if (_batchBytes >= BatchBytes)
            Send();
    }

    /// <summary>Applies all entries and writes the snapshot.</summary>
    /// <returns>
    /// The shard groups and their hash slots as of the last entry; null if the cluster was not sharded.
    /// </returns>
    public ITopology? Finish()
    {
        Send();

        // This makes the node its group's only member, applies the whole log, and writes the snapshot.
        _node.RecoverAloneAsync().WaitAsync(_stop).GetAwaiter().GetResult();
        return _modules.Select(module => module.TopologyOf(_node.State)).OfType<ITopology>().FirstOrDefault();
    }

    public void Dispose() => _node.Dispose();

    private void Send()
    {
        _stop.ThrowIfCancellationRequested();
        if (_batch is not [.., var last])
            return;

        // The batch follows the entry _sent, and its last index is also the commit index.
        AppendRequest request = new(last.Term, LeaderId, _sent, last.Index, Round: 0, _batch.ToArray());
        _node.Receive(LeaderId, request);
        if (_node.Failure is not null || _node.Status?.LastEntry != last.Id)
        {
            throw new IOException(
                $"the replay has failed before entry {last.Index}: {_node.Failure?.Message}", _node.Failure);
        }

        _sent = last.Id;
        _batchBytes = 0;
        _batch.Clear();
        _unapplied.Enqueue(last.Index);
        if (_unapplied.Count > MaxUnappliedBatches)
            WaitForApply(_unapplied.Dequeue());
    }

    /// <summary>
    /// Waits until an index is applied. Applying a script can depend on a later log entry, which may not have been sent
    /// yet. To avoid a deadlock, the wait therefore also ends when applying stalls.
    /// </summary>
    private void WaitForApply(long index)
    {
        long applied = _node.AppliedIndex;
        long progressAt = Platform.Timestamp;
        while (applied < index && Platform.ElapsedSince(progressAt) < MaxStall)
        {
            Platform.Sleep(1);
            if (_node.AppliedIndex > applied)
            {
                applied = _node.AppliedIndex;
                progressAt = Platform.Timestamp;
            }
        }
    }
}
