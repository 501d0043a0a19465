using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Before a batch of requests runs, loads the hash table slots of their keys and tokens into the processor's cache. A
/// lookup spends most of its time on cache misses, and prefetching overlaps the misses of several lookups. Call Note
/// for each read and NoteEntry for each log entry of the batch, and then Fetch once.
/// </summary>
internal sealed class KeyPrefetcher(CommandContext context)
{
    private const int Capacity = Prefetch.MaxKeys;

    // The hashes of the keys and tokens that are queued for the next Fetch.
    private readonly uint[] _keys = new uint[Capacity];
    private readonly ulong[] _tokens = new ulong[Capacity];

    // A cache of token hashes by log index, so that applying an entry need not hash its token again.
    private readonly (EntryPosition Entry, ulong Hash)[] _tokensOfEntries = new (EntryPosition, ulong)[Capacity];

    private Keyspace? _keyspace;
    private int _keyCount;
    private int _tokenCount;

    /// <summary>
    /// Whether a batch of this many requests is large enough to repay the extra pass that prefetching needs.
    /// </summary>
    public static bool IsWorthwhile(int requests) => requests >= 4 && Prefetch.IsSupported;

    /// <summary>Returns the hash of an entry's token, reusing the one from <see cref="Note"/> if possible.</summary>
    public ulong HashOf(ReadOnlySpan<byte> token, EntryPosition entry)
    {
        (EntryPosition Entry, ulong Hash) known = _tokensOfEntries[entry.Index % Capacity];
        return known.Entry == entry ? known.Hash : SipHash.Hash(token);
    }

    /// <summary>
    /// Queues a payload's key and token for prefetching. Call it at most <see cref="Prefetch.MaxKeys"/> times before
    /// each <see cref="Fetch"/>. The token's hash is cached under the entry's position, which is default for a read.
    /// </summary>
    public void Note(ReadOnlySpan<byte> payload, EntryPosition entry)
    {
        // Strip the headers that name the ACL user and the database.
        // The default user's headers have fixed lengths, and LengthIfDefault is 0 if there is no such header.
        if (payload[0] == EntryPayload.User)
            UserPayload.Take(ref payload, out _);
        else
            payload = payload[UserPayload.LengthIfDefault(payload[0])..];

        int database = DatabasePayload.Take(ref payload);
        if (database < 0)
            return; // an invalid entry that release 0.2.0 could write; it accesses no key

        _keyspace ??= context.Databases[database]; // only the first request's database is prefetched
        if (_keyspace.Number != database)
            return;

        ReadOnlySpan<byte> key = EntryPayload.LikelyKey(payload, out ReadOnlySpan<byte> token);
        if (key.IsEmpty)
            return;

        _keys[_keyCount++] = KeyTable.HashOf(key);
        if (token.IsEmpty)
            return;

        ulong tokenHash = SipHash.Hash(token);
        _tokens[_tokenCount++] = tokenHash;
        _tokensOfEntries[entry.Index % Capacity] = (entry, tokenHash);
    }

    public void NoteEntry(ReadOnlySpan<byte> payload, EntryPosition entry)
    {
        // The cache holds one hash for an entry, so it must not be used for an entry with several tokens.
        EntryPosition cacheKey = PipelinePayload.CountOf(payload) == 1 ? entry : default;
        for (int offset = 0; offset < payload.Length && _keyCount < Capacity;)
            Note(payload[PipelinePayload.Next(payload, ref offset)], cacheKey);
    }

    /// <summary>Issues all prefetches back to back, so that their page walks overlap.</summary>
    public void Fetch()
    {
        foreach (ulong token in _tokens.AsSpan(0, _tokenCount))
            context.Databases.StoredReplies.Prefetch(token);

        _keyspace?.PrefetchKeys(_keys.AsSpan(0, _keyCount));
        _keyspace = null;
        _keyCount = 0;
        _tokenCount = 0;
    }
}
