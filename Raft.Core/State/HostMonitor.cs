using Raft.Core.Codec;

namespace Raft.Core;

/// <summary>
/// Watches for the usual mistakes of a host, and names the duty that it has missed. A correct host can show most of
/// these signs too, so they are only warnings, and nothing here influences the algorithm.
/// </summary>
internal sealed class HostMonitor(RaftState state)
{
    private const int MaxBatchesWithoutTick = 200;
    private const int MaxRisingTicks = 16;

    // Payloads are only sampled, so that the check costs a busy server nothing.
    private const int SamplesPerHeartbeat = 16;
    private const int SampledBytes = 1024;

    private long _batches;
    private TimeSpan _lastElapsed;
    private long _risingTicks;
    private TimeSpan _installWait;
    private TimeSpan? _appliedAt;
    private TimeSpan? _wrongSenderAt;
    private (EntryId Id, uint Checksum) _sample;
    private int _samples;
    private TimeSpan _samplesBegan;

    // These mistakes may have changed the data, so their warnings stay.
    private bool _hasChangedPayload;
    private long? _untypedIndex;
    private bool _hasForeignLeader;

    /// <summary>The snapshot for which the start dropped a log that had another term at its index.</summary>
    public EntryId? ConflictingSnapshot { get; set; }

    private TimeSpan Timeout => 2 * state.Options.ElectionTimeout;

    public void OnBatch() => _batches++;

    public void OnApplied() => _appliedAt = state.Now;

    public void OnTick(TimeSpan elapsed)
    {
        if (elapsed != _lastElapsed)
            _risingTicks = elapsed > _lastElapsed ? _risingTicks + 1 : 0;

        _lastElapsed = elapsed;
        _installWait = state.Installing is null ? TimeSpan.Zero : _installWait + elapsed;
        if (state.Now - _samplesBegan >= state.Options.HeartbeatInterval)
        {
            _samplesBegan = state.Now;
            _samples = 0;
        }
    }

    public void OnMessage(int sender)
    {
        if (sender == state.NodeId || sender <= 0)
            _wrongSenderAt = state.Now;
    }

    /// <summary>A cluster that never had another member cannot have another leader.</summary>
    public void OnLeaderHeard(int leader)
    {
        if (leader != state.Leader && state.IsVoter && state.Configuration.UsedIds.Count == 1)
            _hasForeignLeader = true;
    }

    /// <summary>A leader begins its term with an entry of Raft's own.</summary>
    public void OnFirstEntryOfLeader(in LogEntry entry)
    {
        if (entry.Type == EntryType.Application)
            _untypedIndex ??= entry.Index;
    }

    public void OnAppending(in LogEntry entry)
    {
        bool maySample = _samples < SamplesPerHeartbeat && _sample.Id.Index <= state.Delivered;
        if (maySample && entry.Type == EntryType.Application)
        {
            _sample = (entry.Id, ChecksumOf(entry));
            _samples++;
        }
    }

    public void OnDelivering(ReadOnlySpan<LogEntry> entries)
    {
        // The wait for the next report begins now, and not before an idle time.
        if (_appliedAt is not null && state.Applied == state.Delivered)
            _appliedAt = state.Now;

        long position = _sample.Id.Index - state.Delivered - 1;
        if (position >= 0 && position < entries.Length && entries[(int)position].Id == _sample.Id)
            _hasChangedPayload |= ChecksumOf(entries[(int)position]) != _sample.Checksum;
    }

    public void AddWarnings(List<string> warnings, bool awaitsApplied)
    {
        AddInputWarnings(warnings, awaitsApplied);
        AddStartWarnings(warnings);
        AddDataWarnings(warnings);
    }

    private void AddInputWarnings(List<string> warnings, bool awaitsApplied)
    {
        if (awaitsApplied && (_appliedAt is null || state.Now - _appliedAt >= Timeout))
        {
            warnings.Add("No more entries are delivered, because MaxUnappliedBytes is reached. The host must report "
                + "its progress with EntriesApplied, even if it applies each entry within Apply.");
        }

        if (state.DamagedAt != 0)
        {
            warnings.Add("No more entries are delivered, because one is damaged in the log. The host must have a "
                + "leader send this server a snapshot that includes the entry DamagedAt.");
        }

        if (state.Installing is not null && _installWait >= Timeout)
        {
            warnings.Add("A received snapshot has waited for two election timeouts. After InstallSnapshot, the host "
                + "must load it and call SnapshotInstalled, or call SnapshotRejected.");
        }

        if (state.Now == TimeSpan.Zero && _batches >= MaxBatchesWithoutTick)
        {
            warnings.Add("No time passes. The host must call Periodic several times per heartbeat interval, or pass "
                + "SimpleRaftServer.Step the reading of a clock.");
        }

        if (_risingTicks >= MaxRisingTicks && _lastElapsed > state.Options.HeartbeatInterval)
            warnings.Add($"The elapsed time grows from call to call. {HostDuties.ElapsedTime}");

        if (state.Now - _wrongSenderAt < 5 * Timeout)
        {
            warnings.Add("A message came from this server's own id, or from none. The host must pass the sender's id "
                + "to Receive as 'from', and give each node its own id.");
        }
    }

    private void AddStartWarnings(List<string> warnings)
    {
        if (state.Log.Last == EntryId.None && state.Leader == 0 && state.Now >= Timeout)
        {
            warnings.Add("The log is empty, and no leader is known. If this node was a member before, the host must "
                + "start it with its stored log. Otherwise call AddMember at the leader, or, only to found a new "
                + "cluster, Bootstrap on one node.");
        }

        if (state.Snapshot is { Id.Last.Index: > 0, Configuration.Members.Count: 0 })
        {
            warnings.Add("The snapshot has no members. The host must store ConfigurationAt with each snapshot, and "
                + "pass it back as RaftSnapshot.Configuration.");
        }

        if (ConflictingSnapshot is { } last && last == state.Snapshot?.Id.Last)
        {
            warnings.Add("The log was dropped at the start, because it contradicts the snapshot. That is right only "
                + $"after a crash during InstallSnapshot. {HostDuties.SnapshotEntry}");
        }
    }

    private void AddDataWarnings(List<string> warnings)
    {
        if (_hasChangedPayload)
        {
            warnings.Add("A payload has changed in the log, so the nodes' states may differ. The host must not reuse "
                + "the buffer of a payload that it has passed to Propose or Receive.");
        }

        if (_untypedIndex <= state.Delivered)
            warnings.Add("An entry of Raft's own arrived as a command. The host must send and store LogEntry.Type.");

        if (_hasForeignLeader)
            warnings.Add($"The leader of another cluster was heard, so the states may differ. {HostDuties.OneHistory}");
    }

    private static uint ChecksumOf(in LogEntry entry) =>
        Crc32C.Of(entry.Payload.Span[..Math.Min(entry.Payload.Length, SampledBytes)]);
}
