using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// What the log says of the groups that share the slots, and of keys that move between them: the same on every replica.
/// Application's turn only, but for <see cref="Table"/>.
/// </summary>
internal sealed class ShardState : ISnapshotPart
{
    /// <summary>Somebody else has changed who has which slots.</summary>
    public const string OutdatedError = "ERR the slots have changed: read them again with RAFT.SHARDGROUP STATE";

    /// <summary>Whoever knows no other group does not listen to any.</summary>
    public const string AloneError = "ERR this shard group knows no other one yet";

    /// <summary>The answer while <see cref="IsRestored"/>.</summary>
    public const string RestoredError =
        "CLUSTERDOWN This shard group was restored, and waits to hear from another one who has which slots";

    private const string Field = "raft-shards";
    private const string NotLeaving = "ERR keys are not migratable";

    private readonly CommandContext _context;
    private readonly SlotGuard _guard;
    private readonly Imports _imports;
    private volatile ShardTable? _table;
    private volatile bool _isRestored;
    private long _revision;

    public ShardState(CommandContext context)
    {
        _context = context;
        _guard = new SlotGuard(context, this);
        _imports = new Imports(context, this);
        Items = new SharedItems(context, this);
        context.Common = Items;
        context.Channels.Beyond = Announce;
        Messages = new PublishedMessages(context);
    }

    /// <summary>The groups; null: this one alone has all slots. Any thread.</summary>
    public ShardTable? Table => _table;

    /// <summary>
    /// A number that grows with each change of who has which slots; 0: there was none. Whoever changes them says which
    /// state he knows, so that a request that comes late changes nothing. Any thread.
    /// </summary>
    public long Revision => Volatile.Read(ref _revision);

    /// <summary>
    /// Whether the group was restored, and has not heard from another one yet who has which slots. Any thread.
    /// </summary>
    public bool IsRestored => _isRestored;

    /// <summary>How often this group has changed something of which the others are to hear. Application's turn.</summary>
    public long Changes { get; private set; }

    /// <summary>Keys that are on their way to another group.</summary>
    public MovingKeys Moving { get; } = new();

    /// <summary>What all groups are to have.</summary>
    public SharedItems Items { get; }

    /// <summary>What is published for the subscribers of all groups.</summary>
    public PublishedMessages Messages { get; }

    /// <summary>What was wrong with the last entry about groups: an error reply, or empty.</summary>
    public string Refusal { get; private set; } = "";

    /// <summary>Whether there are other groups. Any thread.</summary>
    public bool HasOthers => _table is { Groups.Count: > 1 };

    /// <summary>Several groups have only database 0, as with Redis Cluster.</summary>
    private Keyspace Keyspace => _context.Databases[0];

    /// <summary>Applies an entry that <see cref="ShardWriter"/> made.</summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        ShardReader reader = new(payload[1..]);
        ShardAction action = (ShardAction)reader.Byte();
        Refusal = action switch
        {
            ShardAction.Found => Change(ShardTable.Of(reader.Text(), reader.Ranges())),
            ShardAction.Add => Add(reader.Text(), reader.Group()),
            ShardAction.Nodes => ChangeNodes(reader.Text(), reader.Nodes(), reader.Entry()),
            ShardAction.Replace => Replace(ref reader, isOrder: true),
            ShardAction.ReplaceIf => reader.Number() == _revision ? Replace(ref reader, isOrder: false) : OutdatedError,
            ShardAction.Table when _table is { } known => HearTable(known, reader.Table()),
            ShardAction.Succeed when _table is { } known => Succeed(known, reader.Text(), reader.Text()),
            ShardAction.Lock => Lock(reader.Keys()),
            ShardAction.Copy => Copy(reader.Keys()),
            ShardAction.Moved => Remove(ref reader),
            ShardAction.Release => Release(ref reader),
            ShardAction.Import => _imports.Apply(ref reader),
            ShardAction.Published or ShardAction.Common or ShardAction.Table or ShardAction.Succeed when !HasOthers => AloneError,
            ShardAction.Published => Hear(ref reader),
            ShardAction.Common => Items.Hear(ref reader),
            _ => throw new InvalidDataException($"An entry about groups of unknown kind {(byte)action}: a newer version wrote it."),
        };
    }

    /// <summary>PUBLISH: the subscribers of other groups are to hear it, too.</summary>
    public void Announce(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        if (HasOthers && _context.IsApplying)
            Messages.Add(channel, message);
    }

    /// <summary>Another leader: whoever moved keys cannot go on with it.</summary>
    public void BeginTerm() => Moving.Release(null, isInDoubt: true);

    public void Save(RdbExtras extras)
    {
        if (_table is null && _revision == 0)
            return;

        ShardWriter writer = new();
        writer.Number(_revision).Text(_table?.Own.Id ?? "").Groups([.. _table?.Groups ?? []]);
        Moving.Write(writer);
        _imports.Write(writer);
        if (_table is { } table && _context.Version >= GroupVersion.ShardAgreement)
            writer.Table(table).Byte(_isRestored ? (byte)1 : (byte)0);

        extras.Add(Field, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        (long revision, ShardTable? table, _isRestored) = Read(extras);
        Volatile.Write(ref _revision, revision);
        Adopt(table);
    }

    /// <summary>
    /// The slots are as the restore has assigned them. Of those that were leaving, the other group may have keys that
    /// are out of date: the file says which.
    /// </summary>
    public void RestoreBackup(RdbExtras extras)
    {
        if (_table is not { } table || table.Own.Ranges.All(range => range.Role == SlotRole.Stable))
            return;

        Read(extras);
        _imports.Clear(); // their numbers may be those of a group that is no more
        Moving.Release(null, isInDoubt: true);
        KeepMovingWithin(table);
    }

    /// <summary>
    /// Begins to copy a large value to another group, as of the last entry; null: it cannot be divided, or is none.
    /// </summary>
    public LiveCopy? BeginCopy(byte[] key) => LiveCopy.TryBegin(_context, key);

    /// <summary>Takes the keys that move and the imports from a file, and answers the rest.</summary>
    private (long Revision, ShardTable? Table, bool IsRestored) Read(RdbExtras extras)
    {
        Moving.Clear();
        _imports.Clear();
        if (extras.Find(Field) is not { } bytes)
            return default;

        try
        {
            ShardReader reader = new(bytes);
            long revision = reader.Number();
            string ownId = reader.Text();
            List<ShardGroup> groups = reader.Groups();
            ShardTable? table = ownId.Length > 0 ? ShardTable.Restore(ownId, groups) : null;
            Moving.Read(ref reader);
            _imports.Read(ref reader);
            return reader.IsAtEnd ? (revision, table, false) : (revision, reader.Table(), reader.Byte() != 0);
        }
        catch (Exception exception)
            when (exception is FormatException or ArgumentException or IndexOutOfRangeException)
        {
            throw new FormatException("the groups cannot be read", exception);
        }
    }

    private void KeepMovingWithin(ShardTable table)
    {
        foreach (byte[] key in Moving.Names.Where(key => table.PlaceOf(KeySlot.Of(key)) != SlotPlace.Migrating).ToArray())
            Moving.Remove(key);
    }

    private string Replace(ref ShardReader reader, bool isOrder)
    {
        if (ShardTable.TryMake(reader.Text(), reader.Groups(), out string error)?.WithKnownNodes(_table) is not { } table)
            return error;

        if (_context.Version < GroupVersion.ShardAgreement)
            return Change(table);

        _isRestored = false;
        ShardTable known = _table ?? OfOne(table.Own.Id);
        long version = Stamp.Next(Math.Max(known.Latest, reader.IsAtEnd ? 0 : reader.Number()), _context.Now, known.Own.Id);
        return Change(isOrder ? TableMerge.Obey(known, table, version) : TableMerge.Follow(known, table, version));
    }

    private string HearTable(ShardTable known, ShardTable told)
    {
        _isRestored = false;
        ShardTable next = TableMerge.Hear(known, told);
        return next == known ? "" : Change(next, isNews: true);
    }

    private string Succeed(ShardTable known, string id, string successor)
    {
        if (id == known.Own.Id && HasOthers)
        {
            // It may hear that such a slot has come since, and would serve keys that were out of date even then.
            _isRestored = true;
            RemoveKeysOf(slot => known.PlaceOf(slot) == SlotPlace.Elsewhere && known.Serving(slot) is not null);
        }

        return Change(TableMerge.Succeed(known, id, successor), isNews: true);
    }

    private string Add(string ownId, ShardGroup group)
    {
        ShardTable table = _table ?? OfOne(ownId);
        return table.TryAdd(group, out string error) is { } next ? Change(next) : error;
    }

    private static ShardTable OfOne(string ownId) =>
        ShardTable.Of(ownId, [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)]);

    private string ChangeNodes(string id, List<ShardNode> nodes, EntryId version)
    {
        if (id == _table?.Own.Id)
        {
            Say();
            // a group that was restored has fewer terms and entries than others remember
            version = _context.Version < GroupVersion.ShardAgreement ? _context.Entry.Id
                : new EntryId(Math.Max(_context.Now, _table.Own.Version.Term + 1), _context.Entry.Index);
        }

        _table = _table?.WithNodes(id, nodes, version);
        return "";
    }

    /// <param name="next">The table from now on.</param>
    /// <param name="isNews">Whether it is what other groups say, and true whatever is the case here.</param>
    private string Change(ShardTable next, bool isNews = false)
    {
        ShardTable? before = _table;
        if (!next.IsTrivial && _context.IsCopy)
            return "ERR the cluster follows a Redis, which has all slots: end that with REPLICAOF NO ONE";

        if (!next.IsTrivial && HasOtherDatabases())
            return "ERR several groups can use only database 0, but another database has keys";

        foreach (byte[] key in Moving.Names)
        {
            if (!isNews && next.PlaceOf(KeySlot.Of(key)) is SlotPlace.Elsewhere or SlotPlace.Importing)
            {
                return $"ERR keys of slot {KeySlot.Of(key)} are being moved: repeat MIGRATE for what RAFT.SCAN lists, then give the slot away";
            }
        }

        KeepMovingWithin(next);
        if (!isNews || !next.Own.Ranges.SequenceEqual(before!.Own.Ranges))
            Volatile.Write(ref _revision, NextRevision());

        Adopt(next.IsTrivial ? null : next);
        _imports.KeepWithin(next);
        if (HasOthers && before is not { Groups.Count: > 1 })
        {
            Items.Begin(isFirst: next.Own.Ranges.Any(range => range.Role != SlotRole.Importing));
        }
        else if (!HasOthers)
        {
            Messages.Clear();
            Items.Clear();
        }

        if (!isNews)
            Say();

        // Keys that were here when their slot was given away are out of date once it comes back with its keys.
        if (before is not null)
        {
            RemoveKeysOf(slot =>
                next.PlaceOf(slot) == SlotPlace.Importing && before.PlaceOf(slot) == SlotPlace.Elsewhere);
        }

        // This node will not see changes to a slot that leaves, and clients also cache that a key does not exist.
        if (_context.Invalidations.IsActive && Enumerable.Range(0, KeySlot.Count).Any(Departs))
            _context.Invalidations.InvalidateAll();

        RedirectWaiting();
        _context.Channels.EndShardChannels(channel => next.PlaceOf(KeySlot.Of(channel)) == SlotPlace.Elsewhere);
        return "";

        bool Departs(int slot) => (before?.PlaceOf(slot) ?? SlotPlace.Here, next.PlaceOf(slot))
            is (not SlotPlace.Elsewhere, SlotPlace.Elsewhere) or (SlotPlace.Here, SlotPlace.Migrating)
            or (SlotPlace.Here or SlotPlace.Migrating, SlotPlace.Importing);
    }

    /// <summary>A restored group has the revision of its snapshot, and a log whose indexes begin anew.</summary>
    private long NextRevision() => _context.Version < GroupVersion.ShardAgreement
        ? _context.Entry.Index : Math.Max(_context.Entry.Index, _revision + 1);

    private void Say()
    {
        Changes++;
        Items.Added();
    }

    private bool HasOtherDatabases()
    {
        foreach (Keyspace keyspace in _context.Databases.Used)
        {
            if (keyspace.Number > 0 && keyspace.Count > 0)
                return true;
        }

        return false;
    }

    private void Adopt(ShardTable? table)
    {
        _table = table;
        _context.Slots = table is null ? null : _guard;
        Keyspace.IndexSlots(table is not null);
    }

    private void RemoveKeysOf(Func<int, bool> isOutdated)
    {
        if (Keyspace.Slots is not { } index)
            return;

        List<int> entries = [];
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            if (isOutdated(slot))
            {
                index.Complete();
                entries.AddRange(index.Of(slot));
            }
        }

        // The last first, in the order that all replicas have: another would leave the keys that stay in other places.
        entries.Sort();
        for (int i = entries.Count - 1; i >= 0; i--)
            RemoveKey(Keyspace.KeyAt(entries[i]).ToArray());
    }

    private string Hear(ref ShardReader reader)
    {
        Messages.Hear(ref reader);
        return "";
    }

    private string Lock(List<byte[]> keys)
    {
        if (!AreLeaving(keys))
            return NotLeaving;

        foreach (byte[] key in keys.Where(IsHere))
            Moving.Lock(key, _context.Entry.Id);

        return "";
    }

    private string Copy(List<byte[]> keys)
    {
        if (!AreLeaving(keys))
            return NotLeaving;

        foreach (byte[] key in keys.Where(IsHere))
            Moving.Doubt(key);

        return "";
    }

    private bool AreLeaving(List<byte[]> keys) =>
        keys.TrueForAll(key => _table?.PlaceOf(KeySlot.Of(key)) == SlotPlace.Migrating);

    private bool IsHere(byte[] key) => !Keyspace.Peek(key).IsNone || Moving.Includes(key);

    private string Remove(ref ShardReader reader)
    {
        EntryId locking = reader.Entry();
        List<byte[]> keys = reader.Keys();
        if (!keys.TrueForAll(key => Moving.IsLockedBy(key, locking)))
            return "ERR Unable to unlock/delete migrated keys, try again";

        foreach (byte[] key in keys)
        {
            Moving.Remove(key);
            RemoveKey(key);
        }

        RedirectWaiting();
        return "";
    }

    private string Release(ref ShardReader reader)
    {
        Moving.Release(reader.Entry(), isInDoubt: reader.Byte() != 0);
        return "";
    }

    private void RemoveKey(byte[] key)
    {
        if (Keyspace.Remove(key))
            Keyspace.Modified(key, EventClass.Generic, "del"u8);
    }

    /// <summary>What they wait for will come elsewhere: they are told where.</summary>
    private void RedirectWaiting()
    {
        if (_table is not null)
            _context.Waiting.EndWhere(_guard.RefusalOf);
    }
}
