using System.Buffers.Binary;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>Writes and reads the snapshots of a store or a dictionary.</summary>
/// <remarks>
/// <code>
/// format 1   1, earlier items, latest changes, and the history's base if the versions jump there or more follows
/// format 2   2, time, the history's base, the sessions, earlier items, latest changes
/// format 3   3, the size limit, and then as format 2
/// format 4   as format 3, with the catalogs before the earlier items
/// </code>
/// A state has format 1 until its first transaction, so that earlier releases can read a dictionary. It has format 3
/// only while it has a limit, and format 4 only while it has an index. Earlier items are those that are not among the
/// latest changes. Each list begins with its length. A change has its key, version and value. From format 2 on, its
/// stamp, its expiry and its table follow; the table only if it differs from that of the change before. An item or a
/// latest change ends with its <see cref="IndexKey"/> for each index of its table.
/// <para>
/// Each format may end with the tables' histories, which are what the <see cref="ChangeHistory"/> knows beyond the
/// latest changes. Release 0.15.0 ignores them, and a digest leaves them out.
/// </para>
/// </remarks>
internal static class StoreSnapshot
{
    private const byte DictionaryFormat = 1;
    private const byte StoreFormat = 2;
    private const byte LimitedFormat = 3;
    private const byte IndexedFormat = 4;
    private const byte NotCovered = byte.MaxValue; // in place of the part of an index
    private const int Removal = -1; // in place of a value's length
    private const int BufferSize = 64 * 1024;

    /// <summary>Returns a function that writes the snapshot on any thread, while the store goes on changing.</summary>
    /// <param name="store">The store.</param>
    /// <param name="isDigest">
    /// Whether to leave out the ends of the formats, which a node lacks if it has loaded an older release's snapshot.
    /// </param>
    public static Action<Stream> Capture(ReplicatedStore store, bool isDigest)
    {
        StoreState state = store.State.Fork();
        StoredTable[] indexed =
            [.. state.Tables.Where(table => table.Indexes is not []).OrderBy(one => one.Name, StringComparer.Ordinal)];
        byte[] head = EncodeHead(store, hasIndexes: indexed is not []);
        bool isStore = head[0] != DictionaryFormat;
        ChangeHistory history = store.History;
        StoreItem[] latest = [.. history.Latest];
        long historyBase = history.Base;
        Action<BinaryWriter>? writeTables = isDigest ? null : CaptureTableHistories(history);
        bool endsWithBase =
            !isStore && !isDigest && (writeTables is not null || historyBase != UsualHistoryBase(latest));
        return snapshot =>
        {
            // Disposing of the writer flushes the buffer, and leaves the snapshot open.
            using BinaryWriter writer =
                new(new BufferedStream(snapshot, BufferSize), StrictUtf8.Encoding, leaveOpen: true);
            writer.Write(head);
            if (indexed is not [])
                WriteCatalogs(writer, indexed);

            WriteChanges(writer, state.Items.Where(item => item.Version <= historyBase), isStore, state);
            WriteChanges(writer, latest, isStore, state);
            if (endsWithBase)
                writer.Write(historyBase);

            writeTables?.Invoke(writer);
        };
    }

    /// <exception cref="InvalidDataException">The format is unknown.</exception>
    public static ReplicatedStore Read(Stream snapshot)
    {
        using BinaryReader reader = new(snapshot, StrictUtf8.Encoding, leaveOpen: true);
        byte format = reader.ReadByte();
        if (format is < DictionaryFormat or > IndexedFormat)
            throw new InvalidDataException("The snapshot was written by another state machine, or by a later release.");

        bool isStore = format != DictionaryFormat;
        SizeLimit limit = format >= LimitedFormat ? new(reader.ReadInt64(), reader.ReadInt64()) : SizeLimit.None;
        long time = isStore ? reader.ReadInt64() : 0;
        long? historyBase = isStore ? reader.ReadInt64() : null;
        ReplicatedStore store = new() { Sessions = isStore ? SessionTable.Read(reader) : new() };
        if (format == IndexedFormat)
            ReadCatalogs(reader, store.State);

        foreach (StoreItem item in ReadChanges(reader, isStore, store.State))
            store.Load(item, isInHistory: false);

        StoreItem[] latest = [.. ReadChanges(reader, isStore, store.State)];
        store.History.BeginAfter(historyBase ?? TryReadNumber(reader) ?? UsualHistoryBase(latest));
        foreach (StoreItem change in latest)
            store.Load(change, isInHistory: true);

        store.AdvanceTime(time);
        ReadTableHistories(reader, store);
        store.Limit = limit; // last, because the latest changes may be from before a lower limit
        return store;
    }

    private static long UsualHistoryBase(StoreItem[] latest) => latest is [var first, ..] ? first.Version - 1 : 0;

    private static long? TryReadNumber(BinaryReader reader) =>
        reader.ReadBytes(sizeof(long)) is [_, ..] bytes ? BinaryPrimitives.ReadInt64LittleEndian(bytes) : null;

    private static byte[] EncodeHead(ReplicatedStore store, bool hasIndexes)
    {
        bool namesLimit = hasIndexes || store.Limit != SizeLimit.None;
        if (!namesLimit && store.Sessions.Position == 0)
            return [DictionaryFormat];

        using MemoryStream head = new();
        using BinaryWriter writer = new(head);
        writer.Write(hasIndexes ? IndexedFormat : namesLimit ? LimitedFormat : StoreFormat);
        if (namesLimit)
        {
            writer.Write(store.Limit.Bytes);
            writer.Write(store.Limit.ReserveEnd);
        }

        writer.Write(store.State.Time);
        writer.Write(store.History.Base);
        store.Sessions.Write(writer);
        return head.ToArray();
    }

    private static void WriteCatalogs(BinaryWriter writer, StoredTable[] tables)
    {
        writer.Write(tables.Sum(table => table.Indexes.Length));
        foreach (StoredTable table in tables)
        {
            foreach (StoredIndex index in table.Indexes)
            {
                writer.Write(table.Name);
                writer.Write(index.Name);
                writer.Write(index.Generation);
                writer.Write(index.IsFilled);
                writer.Write(table.CatalogStamp);
            }
        }
    }

    private static void ReadCatalogs(BinaryReader reader, StoreState state)
    {
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            state.AddIndex(
                table: reader.ReadString(), name: reader.ReadString(), generation: reader.ReadInt64(),
                isFilled: reader.ReadBoolean(), catalogStamp: reader.ReadInt64());
        }
    }

    /// <summary>Null if the latest changes tell all.</summary>
    private static Action<BinaryWriter>? CaptureTableHistories(ChangeHistory history)
    {
        TableChanges[] tables = history.ChangesOfAllTables();
        long historyBase = history.Base;
        long earliest = history.Earliest;
        long baseOfOthers = history.BaseOfOthers;
        if (historyBase == 0 && Array.TrueForAll(tables, table => table.Joined.First is null))
            return null;

        return writer =>
        {
            writer.Write(earliest);
            writer.Write(baseOfOthers);
            writer.Write(tables.Length);
            foreach (TableChanges table in tables)
            {
                writer.Write(table.Name);
                writer.Write(table.Base);
                WriteChanges(writer, table.Changes.All().TakeWhile(one => one.Version <= historyBase), isStore: true);
                writer.Write(table.Joined.All().Count());
                foreach (StoreItem joined in table.Joined.All())
                    writer.Write(joined.Version);
            }
        };
    }

    private static void ReadTableHistories(BinaryReader reader, ReplicatedStore store)
    {
        if (TryReadNumber(reader) is not { } earliest)
        {
            // Release 0.15.0 may have ended a transaction while its table had expired keys.
            foreach (string table in store.Expired.TablesWithFewest(int.MaxValue))
                store.History.JoinLatestToNext(table);

            return;
        }

        store.History.Earliest = earliest;
        store.History.BaseOfOthers = reader.ReadInt64();
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            string name = reader.ReadString();
            long baseVersion = reader.ReadInt64();
            StoreItem[] older = [.. ReadChanges(reader, isStore: true)];
            long[] joined = [.. Enumerable.Range(0, reader.ReadInt32()).Select(_ => reader.ReadInt64())];
            store.History.Load(name, baseVersion, older, joined);
        }
    }

    private static void WriteChanges(
        BinaryWriter writer, IEnumerable<StoreItem> changes, bool isStore, StoreState? withKeysOf = null)
    {
        string table = StoreItem.DictionaryTable;
        StoredIndex[] indexes = withKeysOf?.FindTable(table)?.Indexes ?? [];
        writer.Write(changes.Count());
        foreach (StoreItem change in changes)
        {
            writer.Write(change.Key);
            writer.Write(change.Version);
            writer.Write(change.Value?.Length ?? Removal);
            writer.Write(change.Value ?? []);
            if (!isStore)
                continue;

            writer.Write(change.Stamp);
            writer.Write7BitEncodedInt64(change.ExpiresAt);
            writer.Write(change.Table != table);
            if (change.Table != table)
            {
                writer.Write(table = change.Table);
                indexes = withKeysOf?.FindTable(table)?.Indexes ?? [];
            }

            if (indexes is not [])
                WriteKeys(writer, indexes, change, withKeysOf!);
        }
    }

    /// <summary>A change of the history has no keys, and needs them only if no later one has replaced it.</summary>
    private static void WriteKeys(BinaryWriter writer, StoredIndex[] indexes, StoreItem change, StoreState state)
    {
        StoreItem? row = change.Keys is null ? state.FindEvenIfExpired(change.Table, change.Key) : change;
        foreach (StoredIndex index in indexes)
        {
            IndexKey? key = row?.Version == change.Version ? index.KeyOf(row) : null;
            writer.Write((byte?)key?.Part ?? NotCovered);
            if (key is { Part: IndexPart.Keyed, Text: { } text })
                writer.Write(text);
        }
    }

    private static IndexKey[] ReadKeys(BinaryReader reader, StoredIndex[] indexes)
    {
        IndexKey[] keys = new IndexKey[indexes.Length];
        for (int slot = 0; slot < keys.Length; slot++)
        {
            IndexPart part = (IndexPart)reader.ReadByte();
            string text = part == IndexPart.Keyed ? reader.ReadString() : "";
            keys[slot] = (byte)part == NotCovered ? IndexKey.Dirty : new IndexKey(part, text, indexes[slot].Id);
        }

        return keys;
    }

    private static IEnumerable<StoreItem> ReadChanges(BinaryReader reader, bool isStore, StoreState? withKeysOf = null)
    {
        string table = StoreItem.DictionaryTable;
        StoredIndex[] indexes = withKeysOf?.FindTable(table)?.Indexes ?? [];
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            string key = reader.ReadString();
            long version = reader.ReadInt64();
            int length = reader.ReadInt32();
            byte[]? value = length == Removal ? null : reader.ReadBytes(length);
            long stamp = isStore ? reader.ReadInt64() : version;
            long expiresAt = isStore ? reader.Read7BitEncodedInt64() : 0;
            if (isStore && reader.ReadBoolean())
            {
                table = reader.ReadString();
                indexes = withKeysOf?.FindTable(table)?.Indexes ?? [];
            }

            IndexKey[]? keys = indexes is [] ? null : ReadKeys(reader, indexes);
            yield return new StoreItem(table, key, value, version, stamp, expiresAt) { Keys = keys };
        }
    }
}
