using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine;

/// <summary>
/// Says what commands did in commands that do the same on any Redis 7.0: no scripts, no chance, no waiting, absolute
/// times. The same on every node. Application's turn only.
/// </summary>
internal sealed class EffectRecorder : IEffects, IKeyspaceObserver
{
    private readonly CommandContext _context;
    private readonly EffectStream _stream;
    private int _count;
    private int _pickedCount;
    private int _removedCount;
    private byte[] _key = new byte[64];
    private int _keyLength;
    private int _changes;
    private int _database;
    private bool _isRunning;

    public EffectRecorder(CommandContext context, EffectStream stream) => (_context, _stream) = (context, stream);

    /// <summary>What the entry has done so far.</summary>
    public RespWriter Commands { get; } = new();

    /// <summary>How many commands that are.</summary>
    public int Count => _count;

    /// <summary>The members that SPOP has drawn.</summary>
    private RespWriter PickedMembers { get; } = new();

    /// <summary>The entries that a command has deleted, wherever they stood.</summary>
    private RespWriter RemovedIds { get; } = new();

    /// <summary>The key that the command which runs changed first.</summary>
    private ReadOnlySpan<byte> ChangedKey => _key.AsSpan(0, _keyLength);

    public void BeginEntry() => _stream.BeginEntry();

    public void EndEntry() => _stream.EndEntry();

    /// <summary>The entry ends: the next one begins with database 0.</summary>
    public void Finish() => Select(0);

    /// <summary>Another entry begins.</summary>
    public void Clear()
    {
        Commands.Clear();
        _count = 0;
        _database = 0;
    }

    /// <summary>Runs a command, and says what it has changed.</summary>
    public void Run(Command command, CommandArgs args)
    {
        int errors = _context.Reply.ErrorCount;
        _changes = 0;
        _isRunning = true;
        command.Handler!(_context, args);
        _isRunning = false;
        if (_context.Reply.ErrorCount > errors || command is ScriptCommand || command.Form is not null)
            return; // nothing was changed; or what a script has called has been said

        EffectForm word = EffectForms.Of(command, _context.Version);
        if (_changes > 0 || word is EffectForm.AlwaysAsGiven or EffectForm.Group or EffectForm.Producers)
            Say(word, command, args);
    }

    /// <summary>A sign of life, and the question how far they are.</summary>
    public void AskOffset() => Begin(3, "REPLCONF"u8).With("GETACK"u8).With("*"u8);

    /// <summary>SPOP has drawn this member.</summary>
    public void Picked(PackedElement member)
    {
        PickedMembers.BulkString(member);
        _pickedCount++;
    }

    /// <summary>A consumer has got a pending entry, or has got it once more.</summary>
    public void Delivered(ReadOnlySpan<byte> key, StreamGroup group, StreamId id)
    {
        if (group.TryFindPending(id, out PendingEntry pending))
        {
            Claimed(key, group, id, pending.ConsumerName, pending.DeliveryTime, pending.DeliveryCount);
        }
    }

    /// <summary>
    /// A consumer has given an entry back. In Redis 7.0 it keeps it, and has had it for so long that all may claim it.
    /// </summary>
    public void GivenBack(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer,
        long deliveries)
    {
        Claimed(key, group, id, consumer, deliveryTime: 0, deliveries);
        if (_context.Version < GroupVersion.Redis88Details)
            return;

        _count++;
        StreamStateCommands.WriteReleased(Commands, key, group, [id], isLast: true);
    }

    /// <summary>An entry was deleted, and there may be others before it.</summary>
    public void Removed(StreamId id)
    {
        RemovedIds.StreamId(id);
        _removedCount++;
    }

    /// <summary>An entry that is no more is pending no longer.</summary>
    public void Dropped(ReadOnlySpan<byte> key, StreamGroup group, StreamId id)
    {
        Begin(4, "XACK"u8).With(key).With(group.Name).With(id);
    }

    /// <summary>The group has read further.</summary>
    public void HasRead(ReadOnlySpan<byte> key, StreamGroup group)
    {
        Begin(7, "XGROUP"u8).With("SETID"u8).With(key).With(group.Name).With(group.LastDeliveredId)
            .With("ENTRIESREAD"u8).With(group.EntriesRead);
    }

    /// <summary>A consumer was made by the command that named it first.</summary>
    public void Appeared(ReadOnlySpan<byte> key, StreamGroup group, ReadOnlySpan<byte> consumer) =>
        Begin(5, "XGROUP"u8).With("CREATECONSUMER"u8).With(key).With(group.Name).With(consumer);

    public void FieldExpires(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        if (_context.IsApplying)
            Begin(3, "HDEL"u8, database).With(key).With(field);
    }

    public void Modified(ReadOnlySpan<byte> key)
    {
        if (_changes++ == 0)
        {
            if (key.Length > _key.Length)
                _key = new byte[key.Length * 2];

            key.CopyTo(_key);
            _keyLength = key.Length;
        }
    }

    public void Flushed() => _changes++;

    public void Event(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        bool isExpired = kind == EventClass.Expired;
        if (isExpired || name.SequenceEqual("hexpired"u8))
            _changes--; // not the command's doing

        if (_context.IsApplying && (isExpired || (!_isRunning && kind == EventClass.Generic)))
            SayValue(database, key); // also of keys that come from other groups, or go there
    }

    private void Say(EffectForm word, Command command, CommandArgs args)
    {
        switch (word)
        {
            case EffectForm.Bits when !BitCombination.TryParse(args[1], GroupVersion.Oldest, out _):
                SayString(args[2]);
                break;
            case EffectForm.Scores when SortedSetAlgebraQuery.Counts(args):
                SayValue(_context.Keyspace.Number, args[1]);
                break;
            case EffectForm.AsGiven or EffectForm.AlwaysAsGiven or EffectForm.Bits or EffectForm.Scores:
                Select(_context.Keyspace.Number);
                Commands.Raw(args.IsWhole ? args.Frame : FrameRewriting.Of(args));
                _count++;
                break;
            case EffectForm.String:
                SayString(args[1]);
                break;
            case EffectForm.ChangedString:
                SayString(ChangedKey);
                break;
            case EffectForm.Strings:
                SayStrings(args);
                break;
            case EffectForm.Expiry:
                SayExpiry(args[1]);
                break;
            case EffectForm.Field:
                SayField(args[1], args[2]);
                break;
            case EffectForm.Picks:
                SayPicked(args[1]);
                break;
            case EffectForm.FieldTimes:
                SayFields(args, hasValues: false);
                break;
            case EffectForm.FieldValues:
                SayFields(args, hasValues: true);
                break;
            case EffectForm.Restored:
                SayValue(_context.Keyspace.Number, args[1]);
                break;
            case EffectForm.Stored:
                SayValue(_context.Keyspace.Number, ChangedKey);
                break;
            case EffectForm.Pop:
                Begin(2, EffectForms.WithoutWaiting(command)).With(ChangedKey);
                break;
            case EffectForm.Move:
                Begin(args.Count - 1, EffectForms.WithoutWaiting(command));
                With(args, 1, args.Count - 1);
                break;
            case EffectForm.PopMany:
                SayPopMany(command, args);
                break;
            case EffectForm.StreamEntry:
                SayStreamEntry(args);
                break;
            case EffectForm.StreamRemovals:
                SayRemoved(args[1]);
                break;
            case EffectForm.StreamLength when _removedCount > 0:
                SayRemoved(args[1]);
                break;
            case EffectForm.StreamLength:
                Begin(5, "XTRIM"u8).With(args[1]).With("MAXLEN"u8).With("="u8).With(Find<StreamValue>(args[1])!.Count);
                break;
            case EffectForm.Group:
                SayGroup(args);
                break;
            case EffectForm.Producers when command.Name == "xcfgset":
                BeginProducers(args[1], ids: 0);
                break;
            case EffectForm.Producers when BeginProducers(args[1], ids: 1):
                With(args, 2, 5);
                break;
        }
    }

    /// <summary>A string as it is now, with its expiry time.</summary>
    private void SayString(ReadOnlySpan<byte> key)
    {
        RedisValue value = _context.Keyspace.Peek(key);
        if (value.IsNone)
        {
            Delete(key);
            return;
        }

        long expiry = _context.Keyspace.ExpiryOf(key);
        Begin(expiry < 0 ? 3 : 5, "SET"u8).With(key);
        value.WriteTo(Commands);
        if (expiry >= 0)
            With("PXAT"u8).With(expiry);
    }

    /// <summary>MSETEX: a key may stand there twice.</summary>
    private void SayStrings(CommandArgs args)
    {
        _ = Numbers.TryParseInteger(args[1], out long count);
        for (int i = 0; i < count; i++)
            SayString(args[2 + (2 * i)]);
    }

    private void SayExpiry(ReadOnlySpan<byte> key)
    {
        if (_context.Keyspace.Peek(key).IsNone)
            Delete(key);
        else if (_context.Keyspace.ExpiryOf(key) is >= 0 and long expiry)
            Begin(3, "PEXPIREAT"u8).With(key).With(expiry);
        else
            Begin(2, "PERSIST"u8).With(key);
    }

    private void SayField(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        if (Find<HashValue>(key) is not { } hash || !hash.TryGet(field, _context.Horizon, out PackedElement value))
            return;

        Begin(4, "HSET"u8).With(key).With(field).With(value); // the field has no time after that
        if (TimeOf(hash, field) is >= 0 and long time)
            SayTime(key, field, time);
    }

    /// <summary>When a field expires, if replicas are told; -1: never.</summary>
    private long TimeOf(HashValue hash, ReadOnlySpan<byte> field) =>
        _context.Version >= GroupVersion.FieldTimesOfReplicas ? hash.Expiry?.TimeOf(field) ?? -1 : -1;

    private void SayTime(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field, long time)
    {
        Select(_context.Keyspace.Number);
        _count++;
        FieldTimesCommand.Begin(Commands, key, fields: 1);
        FieldTimesCommand.Add(Commands, field, time);
    }

    private void SayPicked(ReadOnlySpan<byte> key)
    {
        if (_context.Keyspace.Peek(key).IsNone)
        {
            Delete(key);
        }
        else
        {
            Begin(2 + _pickedCount, "SREM"u8).With(key);
            Commands.Raw(PickedMembers.Written);
        }

        PickedMembers.Clear();
        _pickedCount = 0;
    }

    private void SayRemoved(ReadOnlySpan<byte> key)
    {
        if (_removedCount == 0)
            return;
        Begin(2 + _removedCount, "XDEL"u8).With(key);
        Commands.Raw(RemovedIds.Written);
        RemovedIds.Clear();
        _removedCount = 0;
    }

    private void Claimed(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer,
        long deliveryTime, long deliveries)
    {
        Begin(14, "XCLAIM"u8).With(key).With(group.Name).With(consumer).With("0"u8).With(id)
            .With("TIME"u8).With(deliveryTime).With("RETRYCOUNT"u8).With(deliveries)
            .With("FORCE"u8).With("JUSTID"u8).With("LASTID"u8).With(group.LastDeliveredId);
    }

    /// <summary>
    /// The fields behind FIELDS and their number. Before version 3 replicas hear only of those that were due at once.
    /// </summary>
    private void SayFields(CommandArgs args, bool hasValues)
    {
        HashValue? hash = Find<HashValue>(args[1]);
        _ = FieldBlock.TryFind(args, hasValues ? 2 : 1, out int fields, out int end);
        bool tellsAll = hasValues || _context.Version >= GroupVersion.FieldTimesOfReplicas;
        for (int i = fields + 2; i < end; i += hasValues ? 2 : 1)
        {
            if (hash is null || !hash.Contains(args[i], _context.Horizon))
                Begin(3, "HDEL"u8).With(args[1]).With(args[i]);
            else if (!hasValues && TimeOf(hash, args[i]) is >= 0 and long time)
                SayTime(args[1], args[i], time);
            else if (tellsAll)
                SayField(args[1], args[i]);
        }
    }

    /// <summary>A whole value as it is now, with its expiry time.</summary>
    private void SayValue(int database, ReadOnlySpan<byte> key)
    {
        Keyspace keyspace = _context.Databases[database];
        RedisValue value = keyspace.Peek(key);
        if (value.IsNone)
        {
            Delete(key, database);
            return;
        }

        long expiry = Math.Max(0, keyspace.ExpiryOf(key));
        if (value.Object is not HashValue { Expiry: not null } hash)
        {
            using DumpPayload payload = new();
            Begin(6, "RESTORE"u8, database).With(key).With(expiry).With(payload.Write(value)).With("REPLACE"u8)
                .With("ABSTTL"u8);
            return;
        }

        Delete(key, database);
        Begin(2 + (hash.CountAt(_context.Horizon) * 2), "HSET"u8, database).With(key);
        for (HashCursor at = hash.Walk(_context.Horizon); at.MoveNext();)
            With(at.Field).With(at.Value);

        if (_context.Version >= GroupVersion.FieldTimesOfReplicas)
            _count += FieldTimesCommand.Write(Commands, key, hash.Expiry);

        if (expiry > 0)
            Begin(3, "PEXPIREAT"u8, database).With(key).With(expiry);
    }

    /// <summary>BLMPOP and BZMPOP: from the key that had something.</summary>
    private void SayPopMany(Command command, CommandArgs args)
    {
        int end = 3 + (Numbers.TryParseInteger(args[2], out long keys) ? (int)keys : 0);
        Begin(3 + args.Count - end, EffectForms.WithoutWaiting(command)).With("1"u8).With(ChangedKey);
        With(args, end, args.Count);
    }

    /// <summary>XADD with the id that the entry has got, and as many entries as were left.</summary>
    private void SayStreamEntry(CommandArgs args)
    {
        StreamValue stream = Find<StreamValue>(args[1])!;
        int id = 2;
        bool isTrimmed = false, leavesSome = false;
        while (true)
        {
            if (args.Is(id, "nomkstream"u8))
            {
                id++;
            }
            else if (args.Is(id, "maxlen"u8) || args.Is(id, "minid"u8))
            {
                isTrimmed = true;
                id += args[id + 1] is [(byte)'~'] or [(byte)'='] ? 3 : 2;
            }
            else if (args.Is(id, "limit"u8) || args.Is(id, "idmpauto"u8))
            {
                id += 2;
            }
            else if (args.Is(id, "idmp"u8))
            {
                id += 3;
            }
            else if (StreamDeletion.TryParse(args, id, out StreamReferences references))
            {
                leavesSome = references == StreamReferences.Acknowledged;
                id++;
            }
            else
            {
                break;
            }
        }

        isTrimmed &= !leavesSome;

        Begin(2 + (isTrimmed ? 3 : 0) + args.Count - id, "XADD"u8).With(args[1]);
        if (isTrimmed)
            With("MAXLEN"u8).With("="u8).With(stream.Count);

        With(stream.LastId);
        With(args, id + 1, args.Count);
        if (stream.Producers?.All is { Count: > 0 } sent && sent.IdAt(sent.Last) == stream.LastId
            && BeginProducers(args[1], ids: 1))
        {
            StreamProducers.Sent last = sent.ValueAt(sent.Last);
            StreamStateCommands.Add(Commands, last.Producer, last.Id, stream.LastId);
        }

        SayRemoved(args[1]);
    }

    /// <summary>False in a group whose older members send replicas nothing about producers.</summary>
    private bool BeginProducers(ReadOnlySpan<byte> key, int ids)
    {
        if (_context.Version < GroupVersion.Redis88Details)
            return false;

        Select(_context.Keyspace.Number);
        _count++;
        StreamStateCommands.BeginProducers(Commands, key, Find<StreamValue>(key)!.Producers!, ids);
        return true;
    }

    /// <summary>XGROUP CREATE and SETID, with the id that $ stood for.</summary>
    private void SayGroup(CommandArgs args)
    {
        StreamGroup group = Find<StreamValue>(args[2])!.FindGroup(args[3])!;
        bool isNew = args.Is(1, "create"u8);
        Begin(isNew ? 8 : 7, "XGROUP"u8).With(args[1]).With(args[2]).With(args[3]).With(group.LastDeliveredId);
        if (isNew)
            With("MKSTREAM"u8);

        With("ENTRIESREAD"u8).With(group.EntriesRead);
    }

    private void Delete(ReadOnlySpan<byte> key) => Delete(key, _context.Keyspace.Number);

    private void Delete(ReadOnlySpan<byte> key, int database) => Begin(2, "DEL"u8, database).With(key);

    private T? Find<T>(ReadOnlySpan<byte> key)
        where T : RedisObject => _context.Keyspace.Peek(key).Object as T;

    /// <summary>Begins a command of so many words with its name.</summary>
    private EffectRecorder Begin(int count, ReadOnlySpan<byte> name) => Begin(count, name, _context.Keyspace.Number);

    private EffectRecorder Begin(int count, ReadOnlySpan<byte> name, int database)
    {
        Select(database);
        _count++;
        Commands.ArrayHeader(count);
        return With(name);
    }

    private void Select(int database)
    {
        if (database != _database)
        {
            _database = database;
            _count++;
            Commands.ArrayHeader(2);
            With("SELECT"u8).With(database);
        }
    }

    private EffectRecorder With(ReadOnlySpan<byte> word)
    {
        Commands.BulkString(word);
        return this;
    }

    private EffectRecorder With(PackedElement word)
    {
        Commands.BulkString(word);
        return this;
    }

    private EffectRecorder With(long number)
    {
        Commands.BulkInteger(number);
        return this;
    }

    private EffectRecorder With(StreamId id)
    {
        Commands.StreamId(id);
        return this;
    }

    private void With(CommandArgs args, int from, int to)
    {
        for (int i = from; i < to; i++)
            With(args[i]);
    }
}
