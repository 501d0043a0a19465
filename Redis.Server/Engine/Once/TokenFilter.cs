using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Once;

/// <summary>
/// A Bloom filter of idempotency tokens. All bits of a token are in one 64-bit word, so ruling out a new token, the
/// common case, costs one memory access.
/// </summary>
internal sealed class TokenFilter
{
    private const ulong Spread = 0x9E3779B97F4A7C15; // 2^64 / golden ratio, for multiplicative hashing
    private const int TokensPerWord = 2;

    // The low 16 bits of a hash are ignored. The filter is rebuilt from stored hashes, which lack those bits.
    private const int UnusedBits = 16;

    private readonly ulong[] _words;
    private int _remainingCapacity;

    /// <param name="tokens">The capacity; at least 2.</param>
    public TokenFilter(int tokens)
    {
        _words = new ulong[tokens / TokensPerWord];
        _remainingCapacity = tokens;
    }

    /// <summary>
    /// Whether the capacity is used up, so that the filter should be rebuilt from the tokens that have not expired.
    /// </summary>
    public bool IsFull => _remainingCapacity <= 0;

    public long MemoryBytes => HeapSize.ObjectOverhead + (long)_words.Length * sizeof(ulong);

    public bool MayContain(ulong hash)
    {
        ulong bits = BitsOf(hash);
        return (_words[WordIndex(hash)] & bits) == bits;
    }

    public void Add(ulong hash)
    {
        _words[WordIndex(hash)] |= BitsOf(hash);
        _remainingCapacity--;
    }

    /// <summary>Prefetches the token's word into the CPU cache.</summary>
    public void Prefetch(ulong hash) => Values.Prefetch.Struct(ref _words[WordIndex(hash)]);

    /// <summary>Scales the upper 32 bits of the hash to the number of words, without a division.</summary>
    private int WordIndex(ulong hash) => (int)(((hash >> 32) * (ulong)_words.Length) >> 32);

    /// <summary>
    /// Returns a mask of the six bits that represent the token in its word. The shift counts need no masking, because
    /// C# takes the count of a 64-bit shift modulo 64.
    /// </summary>
    private static ulong BitsOf(ulong hash)
    {
        hash = (hash >> UnusedBits) * Spread; // each shift below uses six of the upper bits
        return 1UL << (int)(hash >> 58) | 1UL << (int)(hash >> 52) | 1UL << (int)(hash >> 46)
            | 1UL << (int)(hash >> 40) | 1UL << (int)(hash >> 34) | 1UL << (int)(hash >> 28);
    }
}
