using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>
/// The first byte of an entry of the store. The kinds from 16 on need protocol 10, and those from 19 on protocol 11.
/// </summary>
internal enum StoreEntryKind : byte
{
    /// <summary>A <see cref="DictionaryCommand"/> that sets a key.</summary>
    Set = 1,

    /// <summary>A <see cref="DictionaryCommand"/> that removes a key.</summary>
    Remove = 2,

    /// <summary>A transaction: a <see cref="CommitHeader"/>, its reads, and then its writes.</summary>
    Commit = 16,

    /// <summary>Only this byte. It removes keys that have expired by the entry's time.</summary>
    Expire = 17,

    /// <summary>A <see cref="TurnClaim"/>, which does not change the replicated state.</summary>
    Claim = 18,

    /// <summary>Like <see cref="Expire"/>, but tables with few expired keys do not wait for those with many.</summary>
    ExpireByTable = 19,

    /// <summary>Sets the <see cref="SizeLimit"/> to the bytes that follow (8 bytes).</summary>
    Limit = 20,
}

/// <summary>The start of a transaction's entry.</summary>
/// <param name="Session">Random, and the same for all commits of one run of a node.</param>
/// <param name="Sequence">Numbers the session's commits. A commit that is sent again keeps its number.</param>
/// <param name="LowestAwaited">The session needs no verdict of a commit before this one.</param>
/// <param name="Position">A <see cref="SessionTable.Position"/> from before the commit was first sent.</param>
internal readonly record struct CommitHeader(long Session, long Sequence, long LowestAwaited, long Position)
{
    public const int Size = 1 + (4 * sizeof(long));

    /// <summary>The stamp of the transaction's writes.</summary>
    public long Stamp => SplitMix.Mix(Session + Sequence) is not 0 and long stamp ? stamp : 1;

    public static CommitHeader Read(ReadOnlySpan<byte> entry)
    {
        ByteReader reader = new(entry, from: 1);
        return new CommitHeader(reader.Long(), reader.Long(), reader.Long(), reader.Long());
    }

    public void Write(Span<byte> entry) => new ByteWriter(entry[..Size])
        .Put((byte)StoreEntryKind.Commit).Put(Session).Put(Sequence).Put(LowestAwaited).Put(Position).End();
}

/// <summary>The results of a commit. Any other number is the index of the first read that is no longer true.</summary>
internal static class CommitVerdict
{
    /// <summary>All reads are still true.</summary>
    public const int Valid = -1;

    /// <summary>This entry has had no effect, but an earlier copy of it may have.</summary>
    public const int Forgotten = -2;

    /// <summary>The function has run under another application version than that in force.</summary>
    public const int OutdatedVersion = -3;

    /// <summary>The writes would exceed the <see cref="SizeLimit"/>. A dictionary's command may get this too.</summary>
    public const int Full = -4;
}

/// <summary>
/// An entry of a <see cref="RaftDictionary{TValue}"/>: its kind (1 byte), the expected version (8), the key's length
/// (4), the key, and the value unless it removes the key.
/// </summary>
internal readonly ref struct DictionaryCommand
{
    /// <summary>The expected version of an unconditional command.</summary>
    public const long AnyVersion = -1;

    private const int HeaderSize = 1 + sizeof(long) + sizeof(int);

    /// <exception cref="InvalidDataException">The bytes are not a valid command.</exception>
    /// <exception cref="ArgumentException">The key is not UTF-8.</exception>
    public DictionaryCommand(ReadOnlySpan<byte> entry)
    {
        if (entry.Length < HeaderSize || (StoreEntryKind)entry[0] is not (StoreEntryKind.Set or StoreEntryKind.Remove))
            throw Foreign();

        ByteReader reader = new(entry, from: 1);
        Removes = entry[0] == (byte)StoreEntryKind.Remove;
        ExpectedVersion = reader.Long();
        int length = reader.Int();
        if (length < 0 || length > reader.Remaining)
            throw Foreign();

        Key = StrictUtf8.Encoding.GetString(reader.Take(length));
        Value = reader.Take(reader.Remaining);
    }

    public bool Removes { get; }

    public long ExpectedVersion { get; }

    public string Key { get; }

    public ReadOnlySpan<byte> Value { get; }

    /// <summary>Encodes a command without its value, which the caller appends.</summary>
    public static byte[] Encode(string key, long expectedVersion, bool removes)
    {
        int length = StrictUtf8.Encoding.GetByteCount(key);
        byte[] command = new byte[HeaderSize + length];
        StoreEntryKind kind = removes ? StoreEntryKind.Remove : StoreEntryKind.Set;
        new ByteWriter(command).Put((byte)kind).Put(expectedVersion).Put(length).Skip(length, out Span<byte> text);
        StrictUtf8.Encoding.GetBytes(key, text);
        return command;
    }

    private static InvalidDataException Foreign() =>
        new("The entry was not proposed by a RaftDictionary or a RaftStore.");
}
