using System.Buffers.Binary;
using System.Collections.Immutable;
using Raft.Storage.Node;

namespace Raft.Storage.Typed;

/// <summary>
/// One change of a key: its new serialized value (null for a removal), and the dictionary's version after the change.
/// </summary>
internal sealed record DictionaryChange(string Key, byte[]? Value, long Version);

/// <summary>
/// The replicated state of a <see cref="RaftDictionary{TValue}"/>, and its stored formats. It is immutable, so scans,
/// watches and snapshots run concurrently with the apply loop. Values stay serialized, so applying never runs the
/// user's code.
/// </summary>
/// <param name="Items">The latest change of each existing key, in ordinal order of the keys.</param>
/// <param name="History">The latest changes, for watches. Versions are consecutive unless Apply made them jump.</param>
/// <param name="HistoryBytes">The size of the keys and values in the history.</param>
/// <param name="Version">The version of the latest change.</param>
/// <param name="HistoryBase">The version before the first change of the history.</param>
internal sealed record DictionaryState(
    ImmutableSortedSet<DictionaryChange> Items, ImmutableList<DictionaryChange> History, long HistoryBytes,
    long Version, long HistoryBase = 0)
{
    /// <summary>The expected version of an unconditional command.</summary>
    public const long AnyVersion = -1;

    public const int MaxHistoryCount = 100_000;
    public const long MaxHistoryBytes = 32 * 1024 * 1024;

    public static readonly DictionaryState Empty = new(
        ImmutableSortedSet.Create<DictionaryChange>(
            Comparer<DictionaryChange>.Create(static (a, b) => string.CompareOrdinal(a.Key, b.Key))),
        [], 0, 0);

    // A command is its kind (1 byte), the expected version (8), the key's length (4), the key, and for Set the value.
    private const byte SetKind = 1;
    private const byte RemoveKind = 2;
    private const int ExpectedVersionAt = 1;
    private const int KeyLengthAt = 9;
    private const int HeaderSize = 13;
    private const byte SnapshotFormat = 1;
    private const long BytesPerChar = 2;

    private static readonly Comparer<DictionaryChange> ByVersion =
        Comparer<DictionaryChange>.Create(static (a, b) => a.Version.CompareTo(b.Version));

    private long UsualBase => History.IsEmpty ? 0 : History[0].Version - 1;

    /// <summary>Encodes a command's header and key. For Set, the caller appends the value.</summary>
    public static byte[] Command(string key, long expectedVersion, bool removes)
    {
        int keyLength = StrictUtf8.Encoding.GetByteCount(key);
        byte[] command = new byte[HeaderSize + keyLength];
        command[0] = removes ? RemoveKind : SetKind;
        BinaryPrimitives.WriteInt64LittleEndian(command.AsSpan(ExpectedVersionAt), expectedVersion);
        BinaryPrimitives.WriteInt32LittleEndian(command.AsSpan(KeyLengthAt), keyLength);
        StrictUtf8.Encoding.GetBytes(key, command.AsSpan(HeaderSize));
        return command;
    }

    public static DictionaryState Read(Stream snapshot)
    {
        using BinaryReader reader = new(snapshot, StrictUtf8.Encoding, leaveOpen: true);
        if (reader.ReadByte() != SnapshotFormat)
            throw new InvalidDataException("The snapshot was written by another state machine, or by a later release.");

        // Read the items that are older than the history, then replay the history.
        DictionaryState older = Empty with { Items = Empty.Items.Union(ReadChanges(reader)) };
        DictionaryState all = ReadChanges(reader).Aggregate(older, static (state, change) => state.With(change));

        byte[] trailer = reader.ReadBytes(sizeof(long));
        bool hasBase = trailer.Length == sizeof(long);
        return all with { HistoryBase = hasBase ? BinaryPrimitives.ReadInt64LittleEndian(trailer) : all.UsualBase };
    }

    /// <summary>Returns a command's key, and its length in bytes.</summary>
    /// <exception cref="InvalidDataException">The bytes are not a valid command.</exception>
    /// <exception cref="ArgumentException">The key is not UTF-8.</exception>
    public static string KeyOf(ReadOnlySpan<byte> command, out int length)
    {
        length = command.Length < HeaderSize ? -1 : BinaryPrimitives.ReadInt32LittleEndian(command[KeyLengthAt..]);
        return length < 0 || length > command.Length - HeaderSize || command[0] is not (SetKind or RemoveKind)
            ? throw new InvalidDataException("The entry was not proposed by a RaftDictionary.")
            : StrictUtf8.Encoding.GetString(command.Slice(HeaderSize, length));
    }

    public static int ValueOffset(ReadOnlySpan<byte> command) =>
        HeaderSize + BinaryPrimitives.ReadInt32LittleEndian(command[KeyLengthAt..]);

    public DictionaryChange? Find(string key) =>
        Items.TryGetValue(SearchKey(key), out DictionaryChange? item) ? item : null;

    public IEnumerable<DictionaryChange> StartingWith(string prefix)
    {
        int index = Items.IndexOf(SearchKey(prefix));
        if (index < 0)
            index = ~index;
        for (; index < Items.Count && Items[index].Key.StartsWith(prefix, StringComparison.Ordinal); index++)
            yield return Items[index];
    }

    /// <summary>The changes after a version; null if the history no longer has that version, or never had.</summary>
    public IEnumerable<DictionaryChange>? ChangesAfter(long version)
    {
        if (version == HistoryBase)
            return History;
        int index = History.BinarySearch(new DictionaryChange("", null, version), ByVersion);
        return index >= 0 ? History.GetRange(index + 1, History.Count - index - 1) : null;
    }

    /// <summary>
    /// Returns the next state, or this one if the command's condition fails or it has nothing to remove.
    /// </summary>
    /// <exception cref="InvalidDataException">The bytes are not a valid command.</exception>
    /// <exception cref="ArgumentException">The key is not UTF-8.</exception>
    public DictionaryState Apply(ReadOnlySpan<byte> command, long term = 0)
    {
        string key = KeyOf(command, out int keyLength);
        long expected = BinaryPrimitives.ReadInt64LittleEndian(command[ExpectedVersionAt..]);
        long current = Find(key)?.Version ?? 0; // 0 if the key is absent
        bool removes = command[0] == RemoveKind;
        if ((expected != AnyVersion && expected != current) || (removes && current == 0))
            return this;

        byte[]? value = removes ? null : command[(HeaderSize + keyLength)..].ToArray();

        // A cluster that is restored or recovered gets a very high term, which makes the version jump above all
        // versions of the old cluster. In any other cluster, FirstVersion is 0.
        return With(new DictionaryChange(key, value, Math.Max(Version + 1, RestoredTerms.FirstVersion(term))));
    }

    /// <summary>Writes the changes and, if the versions jump there, HistoryBase, which older releases ignore.</summary>
    public void Write(Stream snapshot)
    {
        WriteForDigest(snapshot);
        if (HistoryBase == UsualBase)
            return;

        using BinaryWriter writer = new(snapshot, StrictUtf8.Encoding, leaveOpen: true);
        writer.Write(HistoryBase);
    }

    /// <summary>Leaves out HistoryBase, which a node lacks if it has loaded an older release's snapshot.</summary>
    public void WriteForDigest(Stream snapshot)
    {
        using BinaryWriter writer = new(snapshot, StrictUtf8.Encoding, leaveOpen: true);
        writer.Write(SnapshotFormat);
        WriteChanges(writer, [.. Items.Where(item => item.Version <= HistoryBase)]);
        WriteChanges(writer, History);
    }

    private static void WriteChanges(BinaryWriter writer, ImmutableList<DictionaryChange> changes)
    {
        writer.Write(changes.Count);
        foreach (DictionaryChange change in changes)
        {
            writer.Write(change.Key);
            writer.Write(change.Version);
            writer.Write(change.Value?.Length ?? -1); // -1 marks a removal
            writer.Write(change.Value ?? []);
        }
    }

    private static IEnumerable<DictionaryChange> ReadChanges(BinaryReader reader)
    {
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            string key = reader.ReadString();
            long version = reader.ReadInt64();
            int length = reader.ReadInt32();
            yield return new DictionaryChange(key, length < 0 ? null : reader.ReadBytes(length), version);
        }
    }

    private static DictionaryChange SearchKey(string key) => new(key, null, 0);

    private static long SizeOf(DictionaryChange change) =>
        (BytesPerChar * change.Key.Length) + (change.Value?.Length ?? 0);

    private DictionaryState With(DictionaryChange change)
    {
        ImmutableList<DictionaryChange> history = History.Add(change);
        long bytes = HistoryBytes + SizeOf(change);
        long historyBase = HistoryBase;

        // Always keep the latest change, because restoring a snapshot takes the dictionary's version from it.
        while (history.Count > MaxHistoryCount || (bytes > MaxHistoryBytes && history.Count > 1))
        {
            bytes -= SizeOf(history[0]);
            historyBase = history[0].Version;
            history = history.RemoveAt(0);
        }

        // The set compares only keys, so this removes the key's previous change.
        ImmutableSortedSet<DictionaryChange> others = Items.Remove(change);
        return new DictionaryState(
            change.Value is null ? others : others.Add(change), history, bytes, change.Version, historyBase);
    }
}
