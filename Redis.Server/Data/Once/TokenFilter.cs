namespace Redis.Server.Data;

/// <summary>
/// Tells of nearly every token that has not come that it has not: a Bloom filter whose bits for one token are in one
/// word, so that a new token, as most are, costs one access to memory.
/// </summary>
internal sealed class TokenFilter
{
    private const ulong Spread = 0x9E3779B97F4A7C15;
    private const int TokensAWord = 2;

    // Blocks do not remember them.
    private const int UnusedBits = 16;

    private readonly ulong[] _words;
    private int _left;

    /// <param name="tokens">How many it is for, at least 2.</param>
    public TokenFilter(int tokens)
    {
        _words = new ulong[tokens / TokensAWord];
        _left = tokens;
    }

    /// <summary>Whether it should be replaced by one without the tokens that are gone, or by a larger one.</summary>
    public bool IsFull => _left <= 0;

    public long MemoryBytes => HeapSize.ObjectOverhead + (long)_words.Length * sizeof(ulong);

    /// <summary>Whether a token with this hash may have been added.</summary>
    public bool MayHave(ulong hash)
    {
        ulong bits = BitsOf(hash);
        return (_words[PlaceOf(hash)] & bits) == bits;
    }

    public void Add(ulong hash)
    {
        _words[PlaceOf(hash)] |= BitsOf(hash);
        _left--;
    }

    /// <summary>Brings what the others look at into the processor's cache.</summary>
    public void Prefetch(ulong hash) => Data.Prefetch.Struct(ref _words[PlaceOf(hash)]);

    private int PlaceOf(ulong hash) => (int)(((hash >> 32) * (ulong)_words.Length) >> 32);

    private static ulong BitsOf(ulong hash)
    {
        hash = (hash >> UnusedBits) * Spread; // the shifts take six of the upper bits each
        return 1UL << (int)(hash >> 58) | 1UL << (int)(hash >> 52) | 1UL << (int)(hash >> 46)
            | 1UL << (int)(hash >> 40) | 1UL << (int)(hash >> 34) | 1UL << (int)(hash >> 28);
    }
}
