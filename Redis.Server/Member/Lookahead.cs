using Raft.Core;
using Redis.Server.Data;
using Redis.Server.Entries;

namespace Redis.Server.Member;

/// <summary>
/// Brings what the keys and tokens of the next commands lead to into the processor's cache: lookups mostly wait for
/// memory, and several can do that together. Application's turn only.
/// </summary>
internal sealed class Lookahead(CommandContext context)
{
    private const int Most = Prefetch.MostKeys;

    // For few keys a second look at their frames does not pay.
    private const int Fewest = 4;

    private readonly ReadOnlyMemory<byte>[] _reads = new ReadOnlyMemory<byte>[Most];
    private readonly uint[] _keys = new uint[Most];
    private readonly ulong[] _tokens = new ulong[Most];
    private readonly (EntryId Entry, ulong Hash)[] _tokensOfEntries = new (EntryId, ulong)[Most];
    private Keyspace? _keyspace;
    private int _keyCount;
    private int _tokenCount;

    /// <summary>Looks at the next works; answers how many that covers.</summary>
    public int Cover(ReadOnlySpan<Work> next)
    {
        int covered = Math.Min(next.Length, Most);
        if (covered < Fewest || !Prefetch.IsSupported)
            return covered;

        foreach (ref readonly Work work in next[..covered])
        {
            if (work.Kind == WorkKind.Apply && work.Entry.Type == EntryType.Application)
                Note(work.Entry.Payload.Span, work.Entry.Id);
            else if (work.Kind == WorkKind.ReleaseReads && work.Stream!.PeekReads(_reads.AsSpan(0, 1)) > 0)
                Note(_reads[0].Span, default);
        }

        Fetch();
        return covered;
    }

    /// <summary>The same for reads that a client has pipelined; answers how many of its requests that covers.</summary>
    public int Cover(RequestStream stream)
    {
        if (stream.InFlight < Fewest || !Prefetch.IsSupported)
            return Math.Min(stream.InFlight, Most);

        int covered = stream.PeekReads(_reads);
        if (covered < Fewest)
            return covered;

        foreach (ReadOnlyMemory<byte> read in _reads.AsSpan(0, covered))
            Note(read.Span, default);

        Fetch();
        return covered;
    }

    /// <summary>The hash of an entry's token, which may be known already.</summary>
    public ulong HashOf(ReadOnlySpan<byte> token, EntryId entry) =>
        _tokensOfEntries[entry.Index % Most] is var known && known.Entry == entry ? known.Hash : SipHash.Hash(token);

    private void Note(ReadOnlySpan<byte> payload, EntryId entry)
    {
        UserPayload.Take(ref payload, out _);
        int database = DatabasePayload.Take(ref payload);
        if (database < 0)
            return; // see CommandRunner.Unwrap

        _keyspace ??= context.Databases[database]; // that of the first: mostly all are about the same
        if (_keyspace.Number == database
            && EntryPayload.LikelyKey(payload, out ReadOnlySpan<byte> token) is { IsEmpty: false } key)
        {
            _keys[_keyCount++] = KeyTable.HashOf(key);
            if (!token.IsEmpty)
                _tokensOfEntries[entry.Index % Most] = (entry, _tokens[_tokenCount++] = SipHash.Hash(token));
        }
    }

    /// <summary>With nothing in between: the processor finds the pages of several places at once only then.</summary>
    private void Fetch()
    {
        foreach (ulong token in _tokens.AsSpan(0, _tokenCount))
            context.Databases.Answers.Prefetch(token);

        _keyspace?.PrefetchKeys(_keys.AsSpan(0, _keyCount));
        (_keyspace, _keyCount, _tokenCount) = (null, 0, 0);
    }
}
