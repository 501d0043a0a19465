namespace Redis.Server.Engine;

/// <summary>
/// What every command handler receives: the replicated state, and the environment of the running command. A command
/// runs either as part of a Raft log entry, on every replica, or as a read, on one node. Whatever a command can observe
/// here while an entry is applied is the same on every replica.
/// </summary>
internal sealed class CommandContext
{
    private readonly DeterministicRandom _random = new();
    private BlockingCommands? _waiting;
    private bool _isSeeded;
    private long _reads;

    public required Databases Databases
    {
        get;
        init
        {
            field = value;
            Keyspace = value[0];
        }
    }

    /// <summary>The selected database. It is set before each log entry and each read.</summary>
    public Keyspace Keyspace { get; private set; } = null!;

    public required CommandTable Table { get; init; }

    /// <summary>Limits and thresholds of the data types.</summary>
    public DataOptions Options { get; set; } = new();

    /// <summary>
    /// Whether the command was replicated from an upstream Redis. Such a command may use syntax that Redis accepts only
    /// from its master.
    /// </summary>
    public bool IsFromSource { get; set; }

    /// <summary>
    /// The <see cref="GroupVersion"/>: the feature level of all members. A new group starts at the oldest version, and
    /// a log entry raises the version.
    /// </summary>
    public int Version { get; set; } = GroupVersion.Newest;

    /// <summary>
    /// Whether replies follow Redis 8.8 where it differs from 7.0. Scripts can store replies, so all members must
    /// switch at the same entry.
    /// </summary>
    public bool UsesRedis88Replies => Version >= GroupVersion.Redis88 && !Reply.UsesRedis70Format;

    /// <summary>The components that other subsystems and modules attach to this context, one per type.</summary>
    public AttachedParts<CommandContext> Parts => field ??= new AttachedParts<CommandContext>(this);

    /// <summary>The replicated users.</summary>
    public ReplicatedUsers Users { get => field ??= new ReplicatedUsers(Table, static _ => { }); set; }

    /// <summary>The kinds of log entries that modules define, keyed by the first byte of their payload.</summary>
    public Dictionary<byte, EntryKind> EntryKinds { get; } = [];

    /// <summary>Called while the first entry of a new term is applied.</summary>
    public Action? TermBegan { get; set; }

    /// <summary>Called while an entry that raises <see cref="Version"/> is applied.</summary>
    public Action? VersionRaised { get; set; }

    /// <summary>
    /// What snapshots contain besides the keys. All parts must be registered before the first entry is applied.
    /// </summary>
    public IList<ISnapshotPart> SnapshotParts { get; set; } = [];

    /// <summary>
    /// Records what commands change, for Redis replicas and slot migration; null while neither is active.
    /// </summary>
    public IEffects? Effects { get; set; }

    /// <summary>
    /// Whether the data are replicated from an upstream Redis, which then also decides when keys expire.
    /// </summary>
    public bool IsReplica { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Set by a module that can make the data read-only; null without one.</summary>
    public IWriteGuard? WriteGuard { get; set; }

    /// <summary>Whether applying an entry also deletes expired keys that no command has accessed.</summary>
    public bool ExpiresActively => Options.ExpiresActively && !IsReplica;

    /// <summary>
    /// The next time at which a key expires or a blocked command times out; long.MaxValue if there is none. Both events
    /// change the state, so a log entry must be proposed at that time.
    /// </summary>
    public long NextDueTime =>
        Math.Min(Databases.Blocked.NextDueTime, ExpiresActively ? Databases.EarliestExpiry : long.MaxValue);

    /// <summary>The instruction and memory limits for scripts of this entry or read.</summary>
    public ScriptLimits ScriptLimits { get; set; } = ScriptLimits.Default;

    /// <summary>Decides which keys this group serves; null without sharding.</summary>
    public ISlotRules? Slots { get; set; }

    /// <summary>Observes changes of users and scripts, which all shard groups share; null without sharding.</summary>
    public ISharedItemObserver? SharedItemObserver { get; set; }

    /// <summary>Whether the client sent ASKING before the request.</summary>
    public bool IsAsking { get; set; }

    /// <summary>True while an entry is applied, false during a read. Only entries may change state.</summary>
    public bool IsApplying { get; private set; }

    /// <summary>
    /// The quorum size as of the last applied entry. At least this many nodes have every applied entry on disk.
    /// </summary>
    public int Majority { get; private set; } = 1;

    /// <summary>The writer for the reply of the running command.</summary>
    public RespWriter Reply { get; set; } = new() { UsesBlocks = true };

    /// <summary>
    /// Called after a synchronous FLUSHDB or FLUSHALL, so that client tracking sends its invalidation messages before
    /// the command's reply.
    /// </summary>
    public Action OnDatabaseFlushed { get; set; } = static () => { };

    /// <summary>
    /// Cluster time in milliseconds since the Unix epoch: the timestamp that the leader gave the entry being applied. A
    /// read sees the timestamp of the last applied entry.
    /// </summary>
    public long Now => Databases.Now;

    /// <summary>
    /// Keys that expire before this time count as expired (<see cref="Databases.ExpiryCutoff"/>).
    /// </summary>
    public long ExpiryCutoff => Databases.ExpiryCutoff;

    /// <summary>
    /// For an entry, <see cref="Now"/>. For a read, the leader's clock, which advances even while the log is idle.
    /// </summary>
    public long LeaderClockNow => Math.Max(Now, Databases.Clock);

    /// <summary>The entry being applied; for a read, the last applied one.</summary>
    public EntryPosition Entry { get; private set; }

    /// <summary>Whether the command runs inside MULTI or a script, where nothing blocks.</summary>
    public bool IsInTransaction { get; set; }

    /// <summary>
    /// Set by a read that computed something worth storing, such as the estimate of PFCOUNT. The command is then
    /// proposed as an entry, if <see cref="MayWriteBack"/> allows it.
    /// </summary>
    public bool NeedsWriteBack { get; set; }

    /// <summary>
    /// Whether the running read may be proposed as a log entry. True only on the leader, and only on the read's first
    /// run (see <see cref="WillRunAgain"/>).
    /// </summary>
    public bool MayWriteBack => Databases.LeaderClock > 0 && !SkipsWriteBack;

    /// <summary>
    /// Set for reads on a follower, which are never proposed as entries. They may still wait for another entry to
    /// advance cluster time.
    /// </summary>
    public bool SkipsWriteBack { get; set; }

    /// <summary>
    /// Whether the running read will be discarded and repeated. There are three causes. The read may have found a key
    /// that has expired by the leader's clock, so that a log entry must first advance cluster time. The read may have a
    /// result to store (<see cref="NeedsWriteBack"/>). Or its reply may be too long for a network thread, so that the
    /// apply thread must build it.
    /// </summary>
    public bool WillRunAgain =>
        Reply.IsDeferred || (Databases.LeaderClock > 0 && (Databases.SawExpiredKey || NeedsWriteBack));

    /// <summary>During a read, the client's WATCHed keys; null if the client cannot watch keys.</summary>
    public WatchSet? Watches { get; set; }

    /// <summary>
    /// The calling user, or null if that user is unrestricted. Set only for commands that check permissions while they
    /// run (<see cref="Command.NeedsCallerRights"/>).
    /// </summary>
    public ICaller? Caller { get; set; }

    /// <summary>
    /// Adds an entry to this node's ACL log when <see cref="Caller"/> is denied access. Null if the client is connected
    /// to another node.
    /// </summary>
    public IAclErrorObserver? DenialObserver { get; set; }

    /// <summary>
    /// Called for each read command of the running script, for client tracking; null if tracking is off.
    /// </summary>
    public Action<Command, CommandArgs>? ScriptReads { get; set; }

    /// <summary>Counts the commands that scripts call; null without statistics.</summary>
    public ICallMeter? CallMeter { get; set; }

    /// <summary>Shows the running script's calls to MONITOR clients; null if there are none.</summary>
    public IScriptCallObserver? CallObserver { get; set; }

    /// <summary>The blocking commands that are waiting for keys.</summary>
    public BlockingCommands Waiting => _waiting ??= new BlockingCommands(this);

    /// <summary>Decides whether transactions that depend on WATCH run.</summary>
    public ReplicatedWatches ReplicatedWatches => field ??= new ReplicatedWatches(this);

    /// <summary>Runs requests that have an idempotency token, and stores their replies.</summary>
    public OnceExecutor Once => field ??= new OnceExecutor(this);

    /// <summary>Random numbers, the same for this entry on every replica.</summary>
    public DeterministicRandom Random
    {
        get
        {
            if (!_isSeeded)
                _random.Seed(Entry.Term, Entry.Index);
            _isSeeded = true;
            return _random;
        }
    }

    /// <summary>
    /// Whether the reply being written goes to a script. Every node builds such a reply, not only the client's node.
    /// </summary>
    public bool RepliesToScript { get; set; }

    /// <summary>
    /// Random numbers that affect only the reply. Normally only the client's node builds the reply. If that node drew
    /// from <see cref="Random"/>, the entry's later commands would get different numbers on different nodes. The node
    /// therefore draws from a copy. No copy is needed if the reply goes to a script and every node builds that reply in
    /// full.
    /// </summary>
    public DeterministicRandom RandomForReply => RepliesToScript && !Once.MayTruncate(Reply) ? Random : Random.Copy();

    public void Select(int database)
    {
        if (Keyspace.Number != database)
            Keyspace = Databases[database];
    }

    /// <summary>Whether a command is forbidden to clients and scripts because the data are read-only.</summary>
    public bool Forbids(Command command) => WriteGuard is { } guard && guard.Forbids(command);

    /// <summary>Updates <see cref="Majority"/> after a membership change.</summary>
    public void SetVoterCount(int voters) => Majority = voters / 2 + 1;

    /// <summary>
    /// Starts applying an entry. Its commands see the given time, and random numbers seeded from its position.
    /// </summary>
    public void BeginEntry(EntryPosition entry, long time)
    {
        Entry = entry;
        IsApplying = true;
        Databases.Now = time;
        _isSeeded = false;
        Effects?.BeginEntry();
        Waiting.BeginEntry();
    }

    /// <summary>
    /// Ends an entry: serves the blocked commands whose keys are ready, and deletes at most
    /// <paramref name="maxExpiries"/> expired keys.
    /// </summary>
    public void EndEntry(int maxExpiries)
    {
        Waiting.EndEntry();
        Databases.RemoveExpired(maxExpiries);
        Databases.StoredReplies.ExpireDue(Now);
        Waiting.EndEntry(); // a blocked consumer's stream may have just expired, along with its group
        ReplicatedWatches.EndEntry();
        Databases.EndEntry();
        Effects?.EndEntry();
    }

    /// <summary>Runs a data command, and records its effects if <see cref="Effects"/> is set.</summary>
    public void Run(Command command, CommandArgs args)
    {
        if (Effects is { } effects && IsApplying)
            effects.Run(command, args);
        else
            command.Handler!(this, args);
    }

    /// <summary>
    /// Starts a read of the state as of entry <paramref name="at"/>. A read runs on one node only, so each read can
    /// have its own random seed.
    /// </summary>
    public void BeginRead(EntryPosition at, long time)
    {
        Entry = at;
        IsApplying = false;
        Databases.Now = time;
        _random.Seed(Entry.Term, long.MinValue + _reads++);
        _isSeeded = true;
    }

    /// <summary>
    /// Looks up the collection at <paramref name="key"/> for reading; the value is null if the key is absent. If the
    /// key has another type, replies WRONGTYPE and returns false.
    /// </summary>
    public bool TryRead<T>(ReadOnlySpan<byte> key, out T? value)
        where T : RedisObject
    {
        RedisValue found = Keyspace.Find(key);
        value = found.Object as T;
        return value != null || IsAbsentElseWrongType(found);
    }

    /// <summary>As <see cref="TryRead{T}"/>, for changing the value in place.</summary>
    public bool TryWrite<T>(ReadOnlySpan<byte> key, out T? value)
        where T : RedisObject
    {
        RedisValue found = Keyspace.FindForWrite(key);
        value = found.Object as T;
        return value != null || IsAbsentElseWrongType(found);
    }

    /// <summary>
    /// Looks up the string at <paramref name="key"/> for reading; the value is none if the key is absent. If the key
    /// has another type, replies WRONGTYPE and returns false.
    /// </summary>
    public bool TryReadString(ReadOnlySpan<byte> key, out RedisValue value)
    {
        value = Keyspace.Find(key);
        return value.IsString || IsAbsentElseWrongType(value);
    }

    /// <summary>
    /// Like <see cref="TryReadString"/>, for a write. Pass <paramref name="entry"/>, the key's position in the key
    /// table, to <see cref="Keyspace.Store"/> to avoid a second lookup.
    /// </summary>
    public bool TryWriteString(ReadOnlySpan<byte> key, out RedisValue value, out int entry)
    {
        value = Keyspace.FindForWrite(key, out entry);
        return value.IsString || IsAbsentElseWrongType(value);
    }

    /// <summary>Parses an integer argument. Returns false after replying with an error.</summary>
    public bool TryInteger(ReadOnlySpan<byte> argument, out long value)
    {
        if (Numbers.TryParseInteger(argument, out value))
            return true;
        Reply.Error(Errors.NotInteger);
        return false;
    }

    /// <summary>
    /// Parses an integer argument within bounds. Returns false after replying with <paramref name="error"/>, or with
    /// Redis's standard error if none is given.
    /// </summary>
    public bool TryInteger(ReadOnlySpan<byte> argument, long min, long max, out long value,
        ReadOnlySpan<byte> error = default)
    {
        if (Numbers.TryParseInteger(argument, out value) && value >= min && value <= max)
            return true;
        Reply.Error(error.IsEmpty ? Errors.NotInteger : error);
        return false;
    }

    /// <summary>Parses a double argument (infinities allowed). Returns false after replying with an error.</summary>
    public bool TryDouble(ReadOnlySpan<byte> argument, out double value)
    {
        if (Numbers.TryParseDouble(argument, out value))
            return true;
        Reply.Error(Errors.NotFloat);
        return false;
    }

    /// <summary>
    /// For a value that lacks the expected type: returns true if the key is absent, and otherwise replies WRONGTYPE.
    /// </summary>
    private bool IsAbsentElseWrongType(in RedisValue found)
    {
        if (found.IsNone)
            return true;
        Reply.Error(Errors.WrongType);
        return false;
    }
}
