using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// Builds the index from hash slot to keys, in short steps so that requests are not stalled. The index costs memory for
/// every key, so an unsharded cluster builds it only on demand, and drops it after a minute without use.
/// </summary>
internal sealed class SlotIndexer(Databases databases, ServerApplyLoop applyLoop, ModuleHooks hooks)
{
    // About two milliseconds of work.
    private const int KeysPerStep = 20_000;
    private const long IdleMilliseconds = 60_000;

    private long _usedAt;

    // 1 while a step of Tick is queued. The clock may tick faster than a step runs, and steps must not pile up.
    private int _isStepQueued;

    /// <summary>Whether an index exists and is incomplete. Thread-safe.</summary>
    public bool IsIndexing => Keyspace.Slots is { IsComplete: false };

    private Keyspace Keyspace => databases[0];

    /// <summary>Returns the index, creating it if necessary. It may be incomplete. Apply thread only.</summary>
    public SlotIndex GetOrCreate()
    {
        Affinity.Require(ThreadRole.Apply);
        Volatile.Write(ref _usedAt, Platform.TickCount);
        Keyspace.IndexSlots(true);
        return Keyspace.Slots!;
    }

    /// <summary>Indexes more keys. Apply thread only.</summary>
    public void Step() => Keyspace.Slots?.Step(KeysPerStep);

    /// <summary>
    /// Called periodically. An unsharded cluster drops an idle index, and a sharded one continues to build it.
    /// </summary>
    public void Tick()
    {
        if (Keyspace.Slots is null)
            return;

        // Topology is null while the cluster is unsharded. The posted action checks again, because sharding may be
        // enabled before it runs.
        if (hooks.Topology is null && Platform.TickCount - Volatile.Read(ref _usedAt) > IdleMilliseconds)
            applyLoop.Post(() => Keyspace.IndexSlots(hooks.Topology is not null));
        else if (hooks.Topology is not null && IsIndexing && Interlocked.Exchange(ref _isStepQueued, 1) == 0)
            applyLoop.Post(RunQueuedStep);
    }

    private void RunQueuedStep()
    {
        Step();
        Volatile.Write(ref _isStepQueued, 0);
    }
}
