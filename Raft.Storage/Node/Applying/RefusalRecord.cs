using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>
/// Stops a node whose new build, while it replays the log after a restart, accepts or refuses other entries than the
/// earlier run did. A stricter parser would otherwise drop acknowledged commands, and a higher limit would apply
/// refused ones. The replay must still run a refused entry, because Apply may have changed the state before it threw.
/// </summary>
/// <remarks>
/// Only refused entries, and those that the operator has skipped, are listed. For example, _knownThrough = 9 and
/// _listed = {4, -7} mean that entry 4 was refused, 7 was skipped, and all others up to 9 were applied.
/// _knownThrough advances only when the node stops, so accepted entries cost no write. It is not synced, so after a
/// crash the file may cover fewer entries, but what it records is still true. Used by the apply loop, and by the node's
/// disposal once the loop has stopped.
/// </remarks>
internal sealed class RefusalRecord
{
    private const int MinPruneCount = 1024;

    private readonly HashSet<long> _listed = [];
    private readonly ReplicaFiles _files;
    private readonly RefusalFile _file;
    private long _knownThrough; // up to this index, an entry that is not listed was applied
    private int _pruneAt = MinPruneCount; // at this many indexes, those that the log has compacted are dropped

    /// <summary>Reads the record. One that is damaged or belongs to other files is ignored.</summary>
    public RefusalRecord(ReplicaFiles files, ILogger logger)
    {
        _files = files;
        _file = new RefusalFile(files, logger);
        _knownThrough = _file.ReadInto(_listed);
    }

    /// <summary>The last entry whose outcome is known, which the node had applied at a clean stop.</summary>
    public long KnownThrough => _knownThrough;

    /// <summary>Whether a check has thrown.</summary>
    public bool HasFoundOtherOutcome { get; private set; }

    /// <summary>Checks an entry that Apply has accepted against the earlier runs.</summary>
    /// <exception cref="InvalidOperationException">An earlier run has refused the entry.</exception>
    public void OnAccepted(long index)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasRefused(index))
        {
            HasFoundOtherOutcome = true;
            throw new InvalidOperationException(
                "The entry was refused before the restart, but is now applied. Keep refusing it, list it in "
                + $"{nameof(RaftNodeOptions.SkippedEntries)}, or take a snapshot with the earlier build first.");
        }
    }

    /// <summary>Checks an entry that Apply has refused against the earlier runs, and records it.</summary>
    /// <param name="index">The entry.</param>
    /// <param name="refusal">The state machine's exception.</param>
    /// <param name="mayWrite">False if the node has stopped, or its state has diverged.</param>
    /// <exception cref="InvalidOperationException">An earlier run has applied the entry.</exception>
    public void OnRefused(long index, Exception refusal, bool mayWrite)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasApplied(index))
        {
            HasFoundOtherOutcome = true;
            throw new InvalidOperationException(
                $"The entry was applied before the restart, but is now refused: {refusal.Message}", refusal);
        }

        bool isNew = _listed.Add(index);
        if (!isNew || !mayWrite)
            return;

        if (_file.CanAppend && _listed.Count < _pruneAt)
            _file.Append(index);
        else
            PruneAndRewrite();
    }

    /// <summary>
    /// Records a skipped entry. If an earlier run applied it, the state now differs from that run's. Later entries may
    /// then rightly have other outcomes, so the record forgets whether they were applied or refused. Later skips stay
    /// listed, because they are stored as negative numbers.
    /// </summary>
    public void OnSkipped(long index)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasApplied(index))
        {
            _knownThrough = index;
            _file.MarkOutdated();
            _listed.RemoveWhere(later => later > index);
        }

        _listed.Add(AsSkipped(index));
    }

    /// <summary>Forgets the later entries, which a recovery has replaced, or whose outcomes may change.</summary>
    public void ForgetAfter(long lastIndex)
    {
        int forgotten = _listed.RemoveWhere(index => Math.Abs(index) > lastIndex);
        if (forgotten == 0 && _knownThrough <= lastIndex)
            return;

        // Unlike an older file of the same log, this one would be wrong if a power cut brought it back.
        _knownThrough = Math.Min(_knownThrough, lastIndex);
        _file.Rewrite(_knownThrough, _listed, syncs: true);
    }

    /// <summary>Called when the node stops. Records that all unlisted entries up to the index were applied.</summary>
    public void Save(long appliedIndex)
    {
        if (appliedIndex <= _knownThrough)
            return;

        _knownThrough = appliedIndex;
        PruneAndRewrite();
    }

    private static long AsSkipped(long index) => -index;

    private bool WasRefused(long index) => _listed.Contains(index);

    private bool WasSkipped(long index) => _listed.Contains(AsSkipped(index));

    private bool WasApplied(long index) => index <= _knownThrough && !WasRefused(index) && !WasSkipped(index);

    /// <summary>Rewrites the file. The log's entries stay listed, because a lost snapshot replays them.</summary>
    private void PruneAndRewrite()
    {
        long compacted = _files.Log?.Base.Index ?? 0;
        _listed.RemoveWhere(index => Math.Abs(index) <= compacted);
        _pruneAt = Math.Max(MinPruneCount, 2 * _listed.Count);

        _file.Rewrite(_knownThrough, _listed, syncs: false);
    }
}
