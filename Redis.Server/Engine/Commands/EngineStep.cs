using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>Begins and ends each step of the engine, and gives its commands their time and random numbers.</summary>
/// <remarks>
/// There are two times, both in milliseconds. Cluster time (context.Now, which returns Databases.Now) is the timestamp
/// of the current or last applied entry, and decides which keys have expired. The leader's wall clock (Databases.Clock)
/// runs on between entries. CommandRunner sets it for a read, and it is 0 in an entry.
/// </remarks>
internal sealed class EngineStep(CommandContext context)
{
    // A request's ordinal enters the seed above the bits that a log index uses.
    private const int OrdinalShift = 55;

    // The group version that introduced the memory budget also gave replies a generator of their own.
    private const int ForkedRandomVersion = GroupVersion.MemoryBudget;

    private readonly Databases _databases = context.Databases;
    private readonly ReplicatedState _state = context.State;
    private readonly DeterministicRandom _random = new();
    private readonly StepMicroseconds _microseconds = new(context);
    private bool _isSeeded;
    private long _seed; // seeds the generator, together with the entry's term, at the step's first use of it
    private long _reads;

    /// <summary>The entry being applied; for a read, the last applied one.</summary>
    public EntryPosition Entry { get; private set; }

    /// <summary>
    /// Counts the entries, so that a script can tell whether a new one has begun. Unlike the log index, the count never
    /// repeats, even if an entry is applied again after an earlier snapshot was loaded.
    /// </summary>
    public long EntriesBegun { get; private set; }

    /// <summary>The last value of TIME that this node has generated for a read; 0 if there was none.</summary>
    public long MicrosecondsOfLastRead => _microseconds.OfLastRead;

    /// <summary>True while an entry is applied, false during a read. Only entries may change state.</summary>
    public bool IsApplying { get; private set; }

    /// <summary>
    /// Whether this node has given up the entry in the middle of a script, because a snapshot replaces the state or the
    /// node stops. The other nodes go on with it, so nothing of this state may reach waiters or Redis replicas.
    /// </summary>
    public bool IsAbandoned { get; set; }

    /// <summary>
    /// Records what commands change, for Redis replicas and slot migration; null while neither is active.
    /// </summary>
    public IEffects? Effects { get; set; }

    /// <summary>The time for TTL, TIME and idle times: an entry's timestamp, or in a read the leader's clock.</summary>
    public long LeaderClockNow => Math.Max(context.Now, _databases.Clock);

    /// <summary>
    /// Whether the running read may be proposed as a log entry in order to store its result, as PFCOUNT caches its
    /// estimate. True only on the leader, and only if the read is not being repeated.
    /// </summary>
    public bool MayWriteBack => MayRepeatRead && !context.Request.SkipsWriteBack;

    /// <summary>
    /// Whether the running read will be discarded and repeated. The read may have found a key that has expired by the
    /// leader's clock, so that a log entry must first advance cluster time. The read may have a result to store
    /// (<see cref="CurrentRequest.NeedsWriteBack"/>). Or its reply may be too long for a network thread, so that the
    /// apply thread must build it.
    /// </summary>
    public bool WillRunAgain => context.Reply.ExceedsInlineLimit
        || (MayRepeatRead && (_databases.SawExpiredKey || context.Request.NeedsWriteBack));

    // Whether the read may be repeated for an expired key or a write-back. RerunCutoff is then the wall clock. It is 0
    // in an entry, a read that is already a repetition, a stale read, and a transaction that must not run twice.
    private bool MayRepeatRead => _databases.RerunCutoff > 0;

    /// <summary>Random numbers, the same for this entry on every replica.</summary>
    public DeterministicRandom Random
    {
        get
        {
            if (!_isSeeded)
                _random.Seed(Entry.Term, _seed);
            _isSeeded = true;
            return _random;
        }
    }

    /// <summary>
    /// Random numbers that affect only the reply, as in SRANDMEMBER. Nodes draw different amounts of them: those
    /// without the client usually build no reply, and a node drops an overlong reply at a point that depends on its
    /// buffers. If they came from <c>Random</c>, the entry's later commands would get different numbers on different
    /// nodes.
    /// </summary>
    public DeterministicRandom ForkRandomForReply()
    {
        // Fork advances the entry's generator once, however much the reply draws.
        return context.Version >= ForkedRandomVersion ? Random.Fork() : LegacyRandomForReply();
    }

    /// <summary>The value of TIME in a script or a transaction. As in Redis, it stands still within the step.</summary>
    /// <param name="clockOfRead">The node's clock, for a transaction that only reads. An entry ignores it.</param>
    public long GetMicroseconds(Func<long>? clockOfRead = null) => _microseconds.Get(clockOfRead);

    /// <summary>
    /// Starts one step of an entry. Its commands see the given time, and random numbers seeded from its position.
    /// <paramref name="ordinal"/> is the request's place in the entry, from 0.
    /// </summary>
    public void BeginApply(EntryPosition entry, long time, int ordinal = 0)
    {
        Entry = entry;
        if (ordinal == 0)
            EntriesBegun++;
        ResetRandom(seed: entry.Index + ((long)ordinal << OrdinalShift));
        IsApplying = true;
        IsAbandoned = false;
        _databases.Now = time;
        _microseconds.Reset();
        _databases.RecentChanges.BeginEntry(entry.Index, time);
        _databases.Journal.BeginStep(entry.Index, ordinal, time);
        _databases.ShrinksValues = context.Version >= GroupVersion.MemoryBudget;
        _databases.StoredReplies.StopCountingExpired(time); // towards maxmemory
        Effects?.BeginEntry();
        _state.Changes.BeginEntry(entry.Index);
        _state.Waiting.BeginEntry();
    }

    /// <summary>
    /// Ends the step that BeginApply started: serves the blocked commands whose keys are ready, deletes at most
    /// <paramref name="maxExpiries"/> expired keys, and appends the step's events to the stream of changes.
    /// </summary>
    public void EndApply(int maxExpiries)
    {
        if (!IsAbandoned)
            RunTriggeredWork(maxExpiries);

        _state.Changes.EndEntry();
        _state.ReplicatedWatches.EndEntry();
        _databases.RecentChanges.EndEntry();
        _databases.EndEntry();
        if (IsAbandoned)
            return;

        Effects?.EndEntry();
        if (context.Budget.IsEvictionDue)
            context.Observers.OnEvictionDue();
    }

    /// <summary>
    /// Starts a read of the state as of entry <paramref name="at"/>. A read runs on one node only, so each read can
    /// have its own random seed.
    /// </summary>
    public void BeginRead(EntryPosition at, long time)
    {
        Entry = at;
        IsApplying = false;
        IsAbandoned = false;
        _databases.Now = time;
        ResetRandom(seed: long.MinValue + _reads++); // far from the seeds of entries
        _microseconds.Reset();
    }

    private void RunTriggeredWork(int maxExpiries)
    {
        _state.Waiting.ServeReadyWaiters();
        _databases.RemoveExpired(maxExpiries);
        _databases.StoredReplies.ExpireDue(context.Now);
        _state.Waiting.ServeReadyWaiters(); // a blocked consumer's stream may have just expired, with its group

        // Appended events wake the readers of the stream of changes, and serving those may cause more events.
        while (_state.Changes.AppendPending())
            _state.Waiting.ServeReadyWaiters();
    }

    private void ResetRandom(long seed)
    {
        _seed = seed;
        _isSeeded = false;
    }

    /// <summary>
    /// Keeps the results of older logs. A reply that every node builds in full draws from the entry's generator. Any
    /// other draws from a copy, so the next command gets the same numbers again.
    /// </summary>
    private DeterministicRandom LegacyRandomForReply()
    {
        // Unlike the reply to a script's redis.call, a reply to a client is not built on every node.
        if (!context.Request.RepliesToScript)
            return Random.Copy();

        // A reply that RAFT.ONCE records for retries may be dropped at a length that differs between nodes.
        return _state.Once.MayTruncate(context.Reply) ? Random.Copy() : Random;
    }
}
