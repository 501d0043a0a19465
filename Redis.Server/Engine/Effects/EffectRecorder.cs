using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// Translates what a log entry changed (its effects) into commands that an ordinary Redis replica, version 7.0 or
/// later, can replay. Scripts, random choices, blocking and relative times are replaced by their outcomes, so the
/// output is identical on every node. Apply thread only.
/// </summary>
/// <remarks>
/// While <see cref="Run"/> executes a command, the On… callbacks note what it changes. Afterwards the command's
/// <see cref="EffectForm"/> selects how to record it: verbatim, or rewritten from the resulting data.
/// </remarks>
internal sealed class EffectRecorder : IEffects, IKeyspaceObserver
{
    private readonly CommandContext _context;
    private readonly EffectStream _stream;
    private readonly StreamCommandEffects _streamCommands;
    private readonly List<KeyPosition> _keys = [];
    private int _poppedCount;
    private byte[] _changedKey = new byte[64];
    private int _changedKeyLength;

    private int _changesOfRunningCommand;
    private bool _isCommandRunning;

    public EffectRecorder(CommandContext context, EffectStream stream)
    {
        _context = context;
        _stream = stream;
        Output = new EffectWriter(context, stream);
        _streamCommands = new StreamCommandEffects(context, Output);
    }

    public EffectWriter Output { get; }

    /// <summary>The members that the current SPOP has removed.</summary>
    private RespWriter PoppedMembers { get; } = new();

    /// <summary>The first key that the current command changed.</summary>
    private ReadOnlySpan<byte> FirstChangedKey => _changedKey.AsSpan(0, _changedKeyLength);

    public void BeginEntry() => _stream.BeginEntry();

    public void EndEntry() => _stream.EndEntry();

    public void Run(Command command, CommandArgs args)
    {
        int errors = _context.Reply.ErrorCount;
        _changesOfRunningCommand = 0;
        _isCommandRunning = true;
        try
        {
            command.Handler!(_context, args);
        }
        finally
        {
            _isCommandRunning = false;
        }

        bool hasFailed = _context.Reply.ErrorCount > errors; // and has therefore changed nothing
        if (hasFailed || IsRecordedByNestedCalls(command))
            return;

        EffectForm form = EffectFormOf(command);
        if (_changesOfRunningCommand > 0 || IsRecordedWithoutChangedKey(form))
            Record(form, command, args);
    }

    /// <summary>Asks replicas to acknowledge their offset, which also serves as a keepalive.</summary>
    public void RequestAcknowledgement() => Output.Begin(3, "REPLCONF"u8).With("GETACK"u8).With("*"u8);

    public void OnMemberPopped(PackedElement member)
    {
        PoppedMembers.BulkString(member);
        _poppedCount++;
    }

    /// <summary>Records as XCLAIM that a stream entry is now pending for a consumer.</summary>
    public void OnDelivered(ReadOnlySpan<byte> key, StreamGroup group, StreamId id)
    {
        if (group.TryFindPending(id, out PendingEntry pending))
        {
            RecordClaim(key, group, id, pending.ConsumerName, pending.DeliveryTime, pending.DeliveryCount);
        }
    }

    /// <summary>
    /// Records XNACK. Redis 7.0 lacks that command, so an XCLAIM is recorded first. It resets the delivery time to 0,
    /// which lets any consumer claim the stream entry. A script is recorded next, which runs XNACK on the replicas that
    /// support that command.
    /// </summary>
    public void OnReleased(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer,
        long deliveries)
    {
        // XCLAIM would drop the pending entry of a deleted stream entry.
        if (_context.Version >= GroupVersion.ReleasedDeletedEntries
            && !((StreamValue)_context.Keyspace.Peek(key).Object!).Contains(id))
        {
            Output.Begin(7, "EVAL"u8).With(StreamStateCommands.ReleaseWithCountScript).With(1).With(key)
                .With(group.Name).With(id).With(deliveries);
            return;
        }

        RecordClaim(key, group, id, consumer, deliveryTime: 0, deliveries);
        if (_context.Version < GroupVersion.Redis88Details)
            return;

        Output.Count++;
        StreamStateCommands.WriteReleased(Output.Commands, key, group, [id], isLast: true);
    }

    public void OnStreamEntryDeleted(StreamId id) => _streamCommands.OnEntryDeleted(id);

    public void OnPendingEntryDropped(ReadOnlySpan<byte> key, StreamGroup group, StreamId id)
    {
        Output.Begin(4, "XACK"u8).With(key).With(group.Name).With(id);
    }

    public void OnGroupAdvanced(ReadOnlySpan<byte> key, StreamGroup group)
    {
        Output.Begin(7, "XGROUP"u8).With("SETID"u8).With(key).With(group.Name).With(group.LastDeliveredId)
            .With("ENTRIESREAD"u8).With(group.EntriesRead);
    }

    public void OnConsumerCreated(ReadOnlySpan<byte> key, StreamGroup group, ReadOnlySpan<byte> consumer) =>
        Output.Begin(5, "XGROUP"u8).With("CREATECONSUMER"u8).With(key).With(group.Name).With(consumer);

    // The next two replicate the stream of changes, to which the server itself appends keyspace notifications.
    public void OnChangeAppended(ReadOnlySpan<byte> key, StreamId id, CommandArgs fields) =>
        Output.Begin(3 + fields.Count, "XADD"u8, database: 0).With(key).With(id).With(fields, 0, fields.Count);

    public void OnChangesTrimmed(ReadOnlySpan<byte> key, long length) =>
        Output.Begin(5, "XTRIM"u8, database: 0).With(key).With("MAXLEN"u8).With("="u8).With(length);

    public void OnFieldExpiring(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        if (_context.Step.IsApplying) // false during a read, which has no log entry and so no effects
            Output.Begin(3, "HDEL"u8, database).With(key).With(field);
    }

    public void OnModified(ReadOnlySpan<byte> key)
    {
        _changesOfRunningCommand++;
        if (_changesOfRunningCommand == 1)
        {
            if (key.Length > _changedKey.Length)
                _changedKey = new byte[key.Length * 2];

            key.CopyTo(_changedKey);
            _changedKeyLength = key.Length;
        }
    }

    /// <summary>An expiry is not an effect of the current command, so it does not count as its change.</summary>
    public void OnExpired(ReadOnlySpan<byte> key)
    {
    }

    public void OnFlushed() => _changesOfRunningCommand++;

    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        bool isExpired = kind == EventClass.Expired;
        bool isEvictedOrMigrated = !_isCommandRunning && (kind is EventClass.Generic or EventClass.Evicted);

        // Record changes that no running command accounts for: expiry, eviction, and keys that migrate between groups.
        if (_context.Step.IsApplying && (isExpired || isEvictedOrMigrated))
            RecordValue(database, key);
    }

    /// <summary>BLPOP becomes LPOP, and so on.</summary>
    private static ReadOnlySpan<byte> NonBlockingName(Command command) =>
        command.FullNameIn(isLowerCase: false).AsSpan(1);

    /// <summary>True for a script, and for an internal command that stands for a client's command.</summary>
    private static bool IsRecordedByNestedCalls(Command command) =>
        command is ScriptCommand || command.Form is not null;

    /// <summary>
    /// True for commands such as PUBLISH, XGROUP and XCFGSET, whose effect OnModified may not report.
    /// </summary>
    private static bool IsRecordedWithoutChangedKey(EffectForm form) =>
        form is EffectForm.AlwaysVerbatim or EffectForm.RestoredFunctions or EffectForm.Group or EffectForm.Producers
            or EffectForm.StreamLastId;

    /// <summary>
    /// Returns how a command is recorded. All nodes must record the same, so until all support RedisTieOrder, a command
    /// such as SORT … STORE (Stored) is sent verbatim, and HPERSIST (Persisted) is not sent.
    /// </summary>
    private EffectForm EffectFormOf(Command command)
    {
        if (_context.Version >= GroupVersion.RedisTieOrder)
            return command.Effect;

        return command.Effect switch
        {
            EffectForm.Stored => EffectForm.Verbatim,
            EffectForm.Persisted => EffectForm.None,
            _ => command.Effect,
        };
    }

    private void Record(EffectForm form, Command command, CommandArgs args)
    {
        switch (form)
        {
            // Redis 7.0 lacks some BITOP operations and AGGREGATE COUNT, so their results are recorded instead.
            case EffectForm.BitOp when !BitCombination.TryParse(args[1], GroupVersion.Oldest, out _):
                RecordString(args[2]);
                break;
            case EffectForm.SortedSetStore when SortedSetAlgebraQuery.UsesAggregateCount(args):
                RecordValue(_context.Keyspace.Number, args[1]);
                break;
            case EffectForm.StreamLastId when _streamCommands.MayRefuseLastId(args[1]):
                RecordValue(_context.Keyspace.Number, args[1]);
                break;
            case EffectForm.Verbatim or EffectForm.AlwaysVerbatim or EffectForm.BitOp or EffectForm.SortedSetStore
                or EffectForm.StreamLastId:
                DeleteExpiredSources(command, args);
                RecordVerbatim(args);
                break;
            case EffectForm.String: // such as SETEX and INCRBYFLOAT
                RecordString(args[1]);
                break;
            case EffectForm.ChangedString: // PFCOUNT, which caches its estimate in the key
                RecordString(FirstChangedKey);
                break;
            case EffectForm.Strings:
                RecordStrings(args);
                break;
            case EffectForm.Expiry:
                RecordExpiry(args[1]);
                break;
            case EffectForm.Field: // HINCRBYFLOAT
                RecordField(args[1], args[2]);
                break;
            case EffectForm.PoppedMembers:
                RecordPoppedMembers(args[1]);
                break;
            case EffectForm.FieldExpiries or EffectForm.Persisted:
                RecordFieldExpiries(args);
                break;
            case EffectForm.FieldValues: // HSETEX
                RecordFieldValues(args);
                break;
            case EffectForm.Restored:
                RecordValue(_context.Keyspace.Number, args[1]);
                break;
            case EffectForm.RestoredFunctions when _context.Version < GroupVersion.FuturePayloads:
                RecordVerbatim(args);
                break;
            case EffectForm.RestoredFunctions:
                RecordRestoredFunctions(args);
                break;
            case EffectForm.Stored: // such as SORT … STORE, whose changed key is the destination
                RecordValue(_context.Keyspace.Number, FirstChangedKey);
                break;
            case EffectForm.Pop:
                Output.Begin(2, NonBlockingName(command)).With(FirstChangedKey);
                break;
            case EffectForm.Move:
                Output.Begin(args.Count - 1, NonBlockingName(command));
                Output.With(args, 1, args.Count - 1); // all arguments but the timeout
                break;
            case EffectForm.PopMany:
                RecordPopMany(command, args);
                break;
            case EffectForm.StreamEntry:
                _streamCommands.RecordAdd(args);
                break;
            case EffectForm.StreamRemovals: // XDELEX and XACKDEL
                _streamCommands.RecordRemovedIds(args[1]);
                break;
            case EffectForm.StreamLength:
                _streamCommands.RecordTrim(args[1]);
                break;
            case EffectForm.Group:
                _streamCommands.RecordGroup(args);
                break;
            case EffectForm.Producers:
                _streamCommands.RecordDeduplication(command, args);
                break;
        }
    }

    /// <summary>
    /// Records DEL for the command's expired keys. A write does not delete an expired key that it only reads, such as a
    /// source of SUNIONSTORE. A replica expires nothing by itself, and would use that key when it repeats the command.
    /// </summary>
    private void DeleteExpiredSources(Command command, CommandArgs args)
    {
        bool isAnyExpired = _context.Databases.EarliestExpiry < _context.ExpiryCutoff;
        if (!isAnyExpired || _context.Version < GroupVersion.ExpiredSources)
            return;

        _keys.Clear();
        KeyFinder.TryFind(command, args, _keys, _context.Version);
        foreach (KeyPosition key in _keys)
        {
            if (_context.Keyspace.HoldsExpired(args[key.Position]))
                RecordDelete(args[key.Position]);
        }
    }

    private void RecordVerbatim(CommandArgs args)
    {
        Output.PrepareForCommand();
        Output.Commands.Raw(args.CoversFrame ? args.Frame : FrameRewriting.ToFrame(args));
        Output.Count++;
    }

    private void RecordString(ReadOnlySpan<byte> key)
    {
        RedisValue value = _context.Keyspace.Peek(key);
        if (value.IsNone)
        {
            RecordDelete(key);
            return;
        }

        long expiry = _context.Keyspace.ExpiryOf(key);
        Output.Begin(expiry < 0 ? 3 : 5, "SET"u8).With(key);
        value.WriteTo(Output.Commands);
        if (expiry >= 0)
            Output.With("PXAT"u8).With(expiry);
    }

    /// <summary>
    /// Records MSETEX. It may name a key twice, so the resulting values are recorded, not the arguments.
    /// </summary>
    private void RecordStrings(CommandArgs args)
    {
        _ = Numbers.TryParseInteger(args[1], out long count);
        for (int i = 0; i < count; i++)
            RecordString(args[2 + (2 * i)]);
    }

    private void RecordExpiry(ReadOnlySpan<byte> key)
    {
        if (_context.Keyspace.Peek(key).IsNone)
        {
            RecordDelete(key);
            return;
        }

        long expiry = _context.Keyspace.ExpiryOf(key);
        if (expiry >= 0)
            Output.Begin(3, "PEXPIREAT"u8).With(key).With(expiry);
        else
            Output.Begin(2, "PERSIST"u8).With(key);
    }

    private void RecordField(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        if (FindHash(key) is not { } hash || !hash.TryGet(field, _context.ExpiryCutoff, out PackedElement value))
            return;

        Output.Begin(4, "HSET"u8).With(key).With(field).With(value); // HSET clears the field's expiry
        long time = FieldExpiryOf(hash, field);
        if (time >= 0)
            RecordFieldExpiry(key, field, time);
    }

    /// <summary>A field's expiry; -1 if it has none, or if the group version does not replicate it.</summary>
    private long FieldExpiryOf(HashValue hash, ReadOnlySpan<byte> field) =>
        _context.Version >= GroupVersion.ReplicatedFieldExpiries ? hash.Expiry?.TimeOf(field) ?? -1 : -1;

    private void RecordFieldExpiry(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field, long time)
    {
        Output.PrepareForCommand();
        Output.Count++;
        FieldExpiryCommand.Begin(Output.Commands, key, fields: 1);
        FieldExpiryCommand.Add(Output.Commands, field, time);
    }

    private void RecordPoppedMembers(ReadOnlySpan<byte> key)
    {
        if (_context.Keyspace.Peek(key).IsNone)
        {
            RecordDelete(key);
        }
        else
        {
            Output.Begin(2 + _poppedCount, "SREM"u8).With(key);
            Output.Commands.Raw(PoppedMembers.Written);
        }

        PoppedMembers.Clear();
        _poppedCount = 0;
    }

    private void RecordClaim(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer,
        long deliveryTime, long deliveries)
    {
        Output.Begin(14, "XCLAIM"u8).With(key).With(group.Name).With(consumer).With("0"u8).With(id)
            .With("TIME"u8).With(deliveryTime).With("RETRYCOUNT"u8).With(deliveries)
            .With("FORCE"u8).With("JUSTID"u8).With("LASTID"u8).With(group.LastDeliveredId);
    }

    /// <summary>Records HSETEX. The fields and values follow the word FIELDS and their number.</summary>
    private void RecordFieldValues(CommandArgs args)
    {
        const int WordsPerField = 2;
        HashValue? hash = FindHash(args[1]);
        _ = FieldBlock.TryFind(args, WordsPerField, out int keywordAt, out int end);
        for (int i = keywordAt + 2; i < end; i += WordsPerField)
        {
            if (hash is null || !hash.Contains(args[i], _context.ExpiryCutoff))
                Output.Begin(3, "HDEL"u8).With(args[1]).With(args[i]);
            else
                RecordField(args[1], args[i]);
        }
    }

    /// <summary>Records a command such as HEXPIRE. The fields follow the word FIELDS and their number.</summary>
    private void RecordFieldExpiries(CommandArgs args)
    {
        const int WordsPerField = 1;
        HashValue? hash = FindHash(args[1]);
        _ = FieldBlock.TryFind(args, WordsPerField, out int keywordAt, out int end);
        for (int i = keywordAt + 2; i < end; i += WordsPerField)
        {
            if (hash is null || !hash.Contains(args[i], _context.ExpiryCutoff))
                Output.Begin(3, "HDEL"u8).With(args[1]).With(args[i]);
            else if (FieldExpiryOf(hash, args[i]) is >= 0 and long time)
                RecordFieldExpiry(args[1], args[i], time);
            else if (_context.Version >= GroupVersion.ReplicatedFieldExpiries)
                RecordField(args[1], args[i]); // its HSET clears the expiry on the replica
        }
    }

    /// <summary>Records a key's whole current value and expiry.</summary>
    private void RecordValue(int database, ReadOnlySpan<byte> key)
    {
        Keyspace keyspace = _context.Databases[database];
        RedisValue value = keyspace.Peek(key);
        if (value.IsNone)
        {
            RecordDelete(key, database);
            return;
        }

        long expiry = Math.Max(0, keyspace.ExpiryOf(key)); // for RESTORE, 0 means none
        if (value.Object is HashValue { Expiry: not null } hash)
        {
            RecordHashWithFieldExpiries(database, key, hash, expiry);
            return;
        }

        using DumpPayload payload = new();
        Output.Begin(6, "RESTORE"u8, database).With(key).With(expiry).With(payload.Write(value)).With("REPLACE"u8)
            .With("ABSTTL"u8);
    }

    private void RecordRestoredFunctions(CommandArgs args)
    {
        const int policyAt = 3;
        using DumpPayload payload = new();
        Output.Begin(args.Count, "FUNCTION"u8).With("RESTORE"u8).With(payload.WithOwnVersion(args[2]))
            .With(args, policyAt, args.Count);
    }

    /// <summary>Redis 7.0 cannot RESTORE such a hash, so it is rebuilt with HSET.</summary>
    private void RecordHashWithFieldExpiries(int database, ReadOnlySpan<byte> key, HashValue hash, long expiry)
    {
        RecordDelete(key, database);
        Output.Begin(2 + (hash.CountAt(_context.ExpiryCutoff) * 2), "HSET"u8, database).With(key);
        for (HashCursor at = hash.EnumerateFields(_context.ExpiryCutoff); at.MoveNext();)
            Output.With(at.Field).With(at.Value);

        if (_context.Version >= GroupVersion.ReplicatedFieldExpiries)
            Output.Count += FieldExpiryCommand.Write(Output.Commands, key, hash.Expiry!);

        if (expiry > 0)
            Output.Begin(3, "PEXPIREAT"u8, database).With(key).With(expiry);
    }

    /// <summary>Records BLMPOP or BZMPOP as a pop from the key that was served.</summary>
    private void RecordPopMany(Command command, CommandArgs args)
    {
        // The arguments are: name, timeout, numkeys, the keys, and then the options, which start at keysEnd.
        int keysEnd = 3 + (Numbers.TryParseInteger(args[2], out long keys) ? (int)keys : 0);
        Output.Begin(3 + args.Count - keysEnd, NonBlockingName(command)).With("1"u8).With(FirstChangedKey);
        Output.With(args, keysEnd, args.Count);
    }

    private void RecordDelete(ReadOnlySpan<byte> key) => RecordDelete(key, _context.Keyspace.Number);

    private void RecordDelete(ReadOnlySpan<byte> key, int database) => Output.Begin(2, "DEL"u8, database).With(key);

    private HashValue? FindHash(ReadOnlySpan<byte> key) => _context.Keyspace.Peek(key).Object as HashValue;
}
