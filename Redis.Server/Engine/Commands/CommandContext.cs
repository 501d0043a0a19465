namespace Redis.Server.Engine;

/// <summary>What a data command may use besides its arguments: everything here is the same on every replica.</summary>
internal sealed class CommandContext
{
    private readonly DeterministicRandom _random = new();
    private Waiting? _waiting;
    private bool _isSeeded;
    private long _reads;

    /// <summary>The data.</summary>
    public required Databases Databases
    {
        get;
        init
        {
            field = value;
            Keyspace = value[0];
        }
    }

    /// <summary>The database that commands are about; each entry and read begins with its own.</summary>
    public Keyspace Keyspace { get; private set; } = null!;

    /// <summary>All commands.</summary>
    public required CommandTable Table { get; init; }

    /// <summary>Limits and thresholds of the data types.</summary>
    public DataOptions Options { get; set; } = new();

    /// <summary>
    /// Whether the command comes from the Redis that is followed, which has accepted it in the form that only a master
    /// may use.
    /// </summary>
    public bool IsFromSource { get; set; }

    /// <summary>
    /// What all members understand (<see cref="GroupVersion"/>); a new group begins with the oldest and rises by an
    /// entry.
    /// </summary>
    public int Version { get; set; } = GroupVersion.Newest;

    /// <summary>
    /// Whether replies are those of Redis 8.8 where they differ from earlier ones. Scripts may keep what they are told,
    /// so all members have to tell them the same.
    /// </summary>
    public bool Speaks88 => Version >= GroupVersion.Redis88 && !Reply.Speaks70;

    /// <summary>What the folders above keep for this state.</summary>
    public PartsOf<CommandContext> Parts => field ??= new PartsOf<CommandContext>(this);

    /// <summary>The replicated users.</summary>
    public SharedUsers Users { get => field ??= new SharedUsers(Table, static _ => { }); set; }

    /// <summary>The kinds of entries that modules add, by the first byte of their payload.</summary>
    public Dictionary<byte, EntryKind> EntryKinds { get; } = [];

    /// <summary>Called while the first entry of a leader is applied.</summary>
    public Action? TermBegan { get; set; }

    /// <summary>Called while an entry that raises <see cref="Version"/> is applied.</summary>
    public Action? VersionRaised { get; set; }

    /// <summary>What snapshots hold besides the keys. Complete before the first entry.</summary>
    public IList<ISnapshotPart> SnapshotParts { get; set; } = [];

    /// <summary>Says what commands do; null while nobody wants to know.</summary>
    public IEffects? Effects { get; set; }

    /// <summary>Whether the data are another server's, which also says when keys expire.</summary>
    public bool IsCopy { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Set by a module that can make the data read-only; null without one.</summary>
    public IWriteGuard? WriteGuard { get; set; }

    /// <summary>Whether due keys are removed by and by.</summary>
    public bool ExpiresActively => Options.ExpiresActively && !IsCopy;

    /// <summary>
    /// The cluster time at which a key expires or a blocked command times out, which needs an entry; long.MaxValue if
    /// there is none.
    /// </summary>
    public long NextDueTime =>
        Math.Min(Databases.Blocked.NextDueTime, ExpiresActively ? Databases.EarliestExpiry : long.MaxValue);

    /// <summary>What scripts of this entry or read may use.</summary>
    public ScriptLimits ScriptLimits { get; set; } = ScriptLimits.Default;

    /// <summary>Decides which requests run in this group; null: all do, as there is no other.</summary>
    public ISlotRules? Slots { get; set; }

    /// <summary>What all groups have, if there may be others.</summary>
    public ICommonItems? Common { get; set; }

    /// <summary>Whether the client said ASKING before the request.</summary>
    public bool IsAsking { get; set; }

    /// <summary>
    /// Whether an entry is applied, not a read answered: only entries may change state, scripts included.
    /// </summary>
    public bool IsApplying { get; private set; }

    /// <summary>So many nodes have on disk what is applied, by the members as of the last entry.</summary>
    public int Majority { get; private set; } = 1;

    /// <summary>Where the reply goes.</summary>
    public RespWriter Reply { get; set; } = new() { IsInBlocks = true };

    /// <summary>
    /// A flush that the client waits for is done: who caches keys is to hear of it before the reply.
    /// </summary>
    public Action Flushed { get; set; } = static () => { };

    /// <summary>
    /// Cluster time in milliseconds since the Unix epoch: the time of the entry that is applied, or, for a read, of the
    /// last applied one.
    /// </summary>
    public long Now => Databases.Now;

    /// <summary>What was to expire by then is gone (<see cref="Databases.Horizon"/>).</summary>
    public long Horizon => Databases.Horizon;

    /// <summary>
    /// What <see cref="Now"/> would be for an entry: reads know, even when no entry has come for long.
    /// </summary>
    public long TimeOfDay => Math.Max(Now, Databases.Clock);

    /// <summary>The entry that is applied; for a read the last applied one.</summary>
    public EntryPosition Entry { get; private set; }

    /// <summary>Whether the command runs inside MULTI or a script, where nothing blocks.</summary>
    public bool IsInTransaction { get; set; }

    /// <summary>
    /// Whether a read found what an entry with the same command would keep (<see cref="MayHaveFindings"/>).
    /// </summary>
    public bool HasFindings { get; set; }

    /// <summary>Whether the read that runs can be proposed as an entry: on the leader, in its first run.</summary>
    public bool MayHaveFindings => Databases.LeaderClock > 0 && !IgnoresFindings;

    /// <summary>Set for reads at a follower, which wait for a tick but are never proposed as an entry.</summary>
    public bool IgnoresFindings { get; set; }

    /// <summary>
    /// Whether the read that runs, or was run, is going to be run again: behind an entry, or where its long reply delays
    /// nobody.
    /// </summary>
    public bool IsRunAgain => Reply.IsPutOff || (Databases.LeaderClock > 0 && (Databases.MetDueKey || HasFindings));

    /// <summary>During a read the keys that its client watches; null where nobody could end the watch.</summary>
    public WatchSet? Watches { get; set; }

    /// <summary>
    /// Whoever called, or null where its rights are not restricted. Known to commands that run others or look at keys which
    /// their arguments do not name (<see cref="Command.AsksForRights"/>).
    /// </summary>
    public ICaller? Caller { get; set; }

    /// <summary>Hears what is refused to <see cref="Caller"/>: the node that owes the reply has a log for it.</summary>
    public IRefusalWitness? Witness { get; set; }

    /// <summary>Hears which commands the running script reads with; null where nobody caches what it reads.</summary>
    public Action<Command, CommandArgs>? ScriptReads { get; set; }

    /// <summary>Counts what scripts call; null where nobody does.</summary>
    public ICallMeter? CallMeter { get; set; }

    /// <summary>Sees what the script calls that runs; null while nobody wants to.</summary>
    public ICallWitness? CallWitness { get; set; }

    /// <summary>Lets commands wait for keys, and ends their waits.</summary>
    public Waiting Waiting => _waiting ??= new Waiting(this);

    /// <summary>Decides whether transactions that depend on WATCH run.</summary>
    public ReplicatedWatches ReplicatedWatches => field ??= new ReplicatedWatches(this);

    /// <summary>Runs requests with a token, and keeps their answers.</summary>
    public OnceRuns Once => field ??= new OnceRuns(this);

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
    /// Whether the reply in the making is for a script, which every node makes, and not only who owes it to a client.
    /// </summary>
    public bool RepliesToScript { get; set; }

    /// <summary>
    /// Random numbers for as much of a reply as is made: nothing is drawn where nobody will read it, so what is drawn
    /// here must not change what the commands behind it in the same entry find.
    /// </summary>
    public DeterministicRandom RandomOfReply => RepliesToScript && !Once.MayCutOff(Reply) ? Random : Random.Copy();

    /// <summary>Makes a database the one that commands are about.</summary>
    public void Select(int number)
    {
        if (Keyspace.Number != number)
            Keyspace = Databases[number];
    }

    /// <summary>Whether clients and scripts may not run a command now, because the data are read-only.</summary>
    public bool Forbids(Command command) => WriteGuard is { } guard && guard.Forbids(command);

    /// <summary>Notes a change of the group's members.</summary>
    public void SetVoterCount(int voters) => Majority = voters / 2 + 1;

    /// <summary>Starts an entry: its commands see this time and this seed.</summary>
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
    /// Ends an entry: serves those who waited for what it made, and removes at most <paramref name="expiries"/> due
    /// keys.
    /// </summary>
    public void EndEntry(int expiries)
    {
        Waiting.EndEntry();
        Databases.ExpireDue(expiries);
        Databases.Answers.ExpireDue(Now);
        Waiting.EndEntry(); // the group that a consumer waits in may have expired
        ReplicatedWatches.EndEntry();
        Databases.EndEntry();
        Effects?.EndEntry();
    }

    /// <summary>Runs a command on the data.</summary>
    public void Run(Command command, CommandArgs args)
    {
        if (Effects is { } effects && IsApplying)
            effects.Run(command, args);
        else
            command.Handler!(this, args);
    }

    /// <summary>
    /// Starts a read on the state that entry <paramref name="at"/> left. Reads are not repeated on other nodes, so each
    /// has a seed of its own.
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
    /// The list, hash, … at <paramref name="key"/> for reading, null when absent. False after a WRONGTYPE reply.
    /// </summary>
    public bool TryRead<T>(ReadOnlySpan<byte> key, out T? value)
        where T : RedisObject
    {
        RedisValue found = Keyspace.Find(key);
        value = found.Object as T;
        return value != null || IsAbsent(found);
    }

    /// <summary>As <see cref="TryRead{T}"/>, for changing the value in place.</summary>
    public bool TryWrite<T>(ReadOnlySpan<byte> key, out T? value)
        where T : RedisObject
    {
        RedisValue found = Keyspace.FindForWrite(key);
        value = found.Object as T;
        return value != null || IsAbsent(found);
    }

    /// <summary>
    /// The string at <paramref name="key"/> for reading, none when absent. False after a WRONGTYPE reply.
    /// </summary>
    public bool TryReadString(ReadOnlySpan<byte> key, out RedisValue value)
    {
        value = Keyspace.Find(key);
        return value.IsString || IsAbsent(value);
    }

    /// <summary>
    /// As <see cref="TryReadString"/>, for changing; <paramref name="entry"/> is for
    /// <see cref="Keyspace.Store"/>.
    /// </summary>
    public bool TryWriteString(ReadOnlySpan<byte> key, out RedisValue value, out int entry)
    {
        value = Keyspace.FindForWrite(key, out entry);
        return value.IsString || IsAbsent(value);
    }

    /// <summary>An argument that must be an integer. False after an error reply.</summary>
    public bool TryInteger(ReadOnlySpan<byte> argument, out long value)
    {
        if (Numbers.TryParseInteger(argument, out value))
            return true;
        Reply.Error(Errors.NotInteger);
        return false;
    }

    /// <summary>
    /// An argument that must be an integer within bounds. False after an error reply, Redis's own or
    /// <paramref name="error"/>.
    /// </summary>
    public bool TryInteger(ReadOnlySpan<byte> argument, long min, long max, out long value,
        ReadOnlySpan<byte> error = default)
    {
        if (Numbers.TryParseInteger(argument, out value) && value >= min && value <= max)
            return true;
        Reply.Error(error.IsEmpty ? Errors.NotInteger : error);
        return false;
    }

    /// <summary>An argument that must be a double (infinities allowed). False after an error reply.</summary>
    public bool TryDouble(ReadOnlySpan<byte> argument, out double value)
    {
        if (Numbers.TryParseDouble(argument, out value))
            return true;
        Reply.Error(Errors.NotFloat);
        return false;
    }

    private bool IsAbsent(in RedisValue found)
    {
        if (found.IsNone)
            return true;
        Reply.Error(Errors.WrongType);
        return false;
    }
}
