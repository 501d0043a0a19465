using System.Buffers.Binary;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>Writes and reads the snapshots of a store or a dictionary.</summary>
/// <remarks>
/// <code>
/// format 1   1, older items, history, and HistoryBase only if the versions jump there
/// format 2   2, Time, HistoryBase, the sessions, older items, history
/// </code>
/// A state has format 1 until its first transaction, so that earlier releases can read a dictionary. Older items are
/// those that are not in the history. Both lists begin with their length. A change has its key, version and value. In
/// format 2 its stamp, its expiry and its table follow; the table only if it differs from that of the change before.
/// </remarks>
internal static class StoreSnapshot
{
    private const byte DictionaryFormat = 1;
    private const byte StoreFormat = 2;
    private const int Removal = -1; // in place of a value's length
    private const int BufferSize = 64 * 1024;

    /// <summary>Returns a function that writes the snapshot on any thread. The state must no longer change.</summary>
    /// <param name="state">The items.</param>
    /// <param name="sessions">Copied before this method returns.</param>
    /// <param name="isDigest">
    /// Whether to leave out the end of format 1, which a node lacks if it has loaded an older release's snapshot.
    /// </param>
    public static Action<Stream> Capture(StoreState state, SessionTable sessions, bool isDigest)
    {
        bool isStore = sessions.Position > 0;
        using MemoryStream head = new();
        using BinaryWriter headWriter = new(head);
        headWriter.Write(isStore ? StoreFormat : DictionaryFormat);
        if (isStore)
        {
            headWriter.Write(state.Time);
            headWriter.Write(state.HistoryBase);
            sessions.Write(headWriter);
        }

        byte[] headBytes = head.ToArray();
        return snapshot =>
        {
            // Disposing of the writer flushes the buffer, and leaves the snapshot open.
            using BinaryWriter writer =
                new(new BufferedStream(snapshot, BufferSize), StrictUtf8.Encoding, leaveOpen: true);
            writer.Write(headBytes);
            WriteChanges(writer, state.Items.Where(item => item.Version <= state.HistoryBase), isStore);
            WriteChanges(writer, state.History, isStore);
            if (!isStore && !isDigest && state.HistoryBase != UsualHistoryBase(state))
                writer.Write(state.HistoryBase);
        };
    }

    /// <exception cref="InvalidDataException">The format is unknown.</exception>
    public static (StoreState State, SessionTable Sessions) Read(Stream snapshot)
    {
        using BinaryReader reader = new(snapshot, StrictUtf8.Encoding, leaveOpen: true);
        byte format = reader.ReadByte();
        if (format is not (DictionaryFormat or StoreFormat))
            throw new InvalidDataException("The snapshot was written by another state machine, or by a later release.");

        bool isStore = format == StoreFormat;
        StoreState state = new() { Time = isStore ? reader.ReadInt64() : 0 };
        long historyBase = isStore ? reader.ReadInt64() : 0;
        SessionTable sessions = isStore ? SessionTable.Read(reader) : new();
        state.HistoryBase = long.MaxValue; // keeps the older items out of the history
        ReadChanges(reader, state, isStore);
        state.HistoryBase = historyBase;
        ReadChanges(reader, state, isStore);
        if (!isStore)
        {
            byte[] end = reader.ReadBytes(sizeof(long));
            bool hasBase = end.Length == sizeof(long);
            state.HistoryBase = hasBase ? BinaryPrimitives.ReadInt64LittleEndian(end) : UsualHistoryBase(state);
        }

        return (state, sessions);
    }

    private static long UsualHistoryBase(StoreState state) => state.History.FirstOrDefault()?.Version - 1 ?? 0;

    private static void WriteChanges(BinaryWriter writer, IEnumerable<StoreItem> changes, bool isStore)
    {
        string table = StoreItem.DictionaryTable;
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
                writer.Write(table = change.Table);
        }
    }

    private static void ReadChanges(BinaryReader reader, StoreState state, bool isStore)
    {
        string table = StoreItem.DictionaryTable;
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            string key = reader.ReadString();
            long version = reader.ReadInt64();
            int length = reader.ReadInt32();
            byte[]? value = length == Removal ? null : reader.ReadBytes(length);
            long stamp = isStore ? reader.ReadInt64() : version;
            long expiresAt = isStore ? reader.Read7BitEncodedInt64() : 0;
            if (isStore && reader.ReadBoolean())
                table = reader.ReadString();

            state.Put(new StoreItem(table, key, value, version, stamp, expiresAt));
        }
    }
}
