using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Chooses the keys to evict (the victims). Like Redis, it samples a few random keys for each victim, and takes those
/// of the lowest "worth": the longest idle time, lowest LFU counter or shortest TTL, according to the policy. It
/// chooses many victims at once, because they share a log entry. Nodes differ in their access statistics
/// (<see cref="KeyUsage"/>), so only the leader chooses.
/// </summary>
/// <param name="databases">The keys.</param>
/// <param name="mayEvict">False for a key that must stay, such as one whose hash slot is migrating.</param>
internal sealed class VictimSampler(Databases databases, Func<Keyspace, ReadOnlySpan<byte>, bool> mayEvict)
{
    // These bound the time for which one choice, and its entry, hold up the apply loop.
    private const int MaxVictims = 8192;
    private const int MaxSamples = 16 * MaxVictims;
    private const int MaxNameBytes = 1 << 20;

    private const int MinSamples = 64;
    private const int TieBits = 20; // random low bits, which order the keys of equal worth
    private const long MaxTtlWorth = 1L << 40; // leaves space for TieBits
    private const int PrefetchDistance = 16;

    private readonly DeterministicRandom _random = DeterministicRandom.From(databases.Now);
    private readonly List<Victim> _victims = [];
    private long[] _worths = [];
    private Victim[] _samples = [];

    /// <summary>
    /// Returns keys whose removal frees about <paramref name="bytes"/>. Scope and order are the two halves of a
    /// maxmemory-policy such as volatile-lru, and the keys within the scope are the candidates. The list is valid until
    /// the next log entry or the next call.
    /// </summary>
    public IReadOnlyList<Victim> Choose(long bytes, EvictionScope scope, EvictionOrder order, int samplesPerVictim)
    {
        _victims.Clear();
        long candidates = databases.CountEvictable(scope);
        if (candidates == 0)
            return _victims;

        // Estimate the number of victims from the average size. A few large keys can inflate that average, so the loop
        // tries again with more victims if it has found less than half of the bytes.
        long averageBytes = Math.Max(1, databases.UsedMemory / databases.Count);
        long wanted = Math.Min(1 + (bytes / averageBytes), MaxVictims);
        while (true)
        {
            int count = (int)Math.Min(candidates, Math.Clamp(wanted * samplesPerVictim, MinSamples, MaxSamples));
            DrawSamples(count, candidates, scope);
            SortSamplesByWorth(count, order);
            bool hasSeenAll = count == candidates;
            // If all keys were sampled, their order is exact. Otherwise only the lowest samples are good victims.
            long victimLimit = hasSeenAll ? MaxVictims : Math.Max(wanted, count / samplesPerVictim);
            long freed = TakeVictims(count, victimLimit, bytes);
            if (freed >= bytes / 2 || hasSeenAll || wanted == MaxVictims)
                return _victims;

            wanted = Math.Min(4 * wanted, MaxVictims);
        }
    }

    /// <summary>Divides the candidates into <paramref name="count"/> equal ranges, and draws a key from each.</summary>
    private void DrawSamples(int count, long candidates, EvictionScope scope)
    {
        if (_samples.Length < count)
        {
            _samples = new Victim[count];
            _worths = new long[count];
        }

        ReadOnlySpan<Keyspace> keyspaces = databases.Used;
        long first = 0;
        for (int i = 0; i < count; i++)
        {
            long from = i * candidates / count;
            long to = (i + 1) * candidates / count;
            long position = from + _random.Next(to - from);

            // Positions count through all databases, and 'first' is the position at which keyspaces[0] begins.
            while (position >= first + keyspaces[0].CountEvictable(scope))
            {
                first += keyspaces[0].CountEvictable(scope);
                keyspaces = keyspaces[1..];
            }
            Keyspace keyspace = keyspaces[0];
            int index = (int)(position - first);
            int keyIndex = scope == EvictionScope.Volatile ? keyspace.IndexOfExpiring(index) : index;
            _samples[i] = new Victim(keyspace, keyIndex);
        }
    }

    private void SortSamplesByWorth(int count, EvictionOrder order)
    {
        for (int i = 0; i < count; i++)
        {
            if (Prefetch.IsSupported && i + PrefetchDistance < count)
                _samples[i + PrefetchDistance].PrefetchEntry();
            _worths[i] = (WorthOf(_samples[i], order) << TieBits) + _random.Next(1 << TieBits);
        }

        _worths.AsSpan(0, count).Sort(_samples.AsSpan(0, count));
    }

    /// <summary>
    /// Refills _victims from the start of the sorted samples, and returns the bytes that their eviction would free.
    /// </summary>
    private long TakeVictims(int samples, long victimLimit, long bytes)
    {
        _victims.Clear();
        long freed = 0, nameBytes = 0;
        for (int i = 0; i < samples && _victims.Count < victimLimit && freed < bytes && nameBytes < MaxNameBytes; i++)
        {
            // A key's table entry holds the address of its name and value, so the entry is prefetched further ahead.
            if (Prefetch.IsSupported && i + PrefetchDistance < samples)
            {
                _samples[i + PrefetchDistance].PrefetchEntry();
                _samples[i + (PrefetchDistance / 2)].PrefetchValue();
            }

            (Keyspace keyspace, int index) = _samples[i];
            ReadOnlySpan<byte> key = keyspace.KeyAt(index);
            if (!mayEvict(keyspace, key))
                continue;
            _victims.Add(_samples[i]);
            freed += keyspace.CountedBytesAt(index);
            nameBytes += key.Length;
        }

        return freed;
    }

    private long WorthOf(Victim key, EvictionOrder order) => order switch
    {
        EvictionOrder.Random => 0,
        EvictionOrder.Ttl => Math.Clamp(key.Keyspace.ExpiryAt(key.Index) - databases.Now, 0, MaxTtlWorth),
        EvictionOrder.Lfu when databases.Frequencies is { } usage => usage.CountOf(key.Keyspace.UsageAt(key.Index)),
        _ => -Databases.SecondsSince(key.Keyspace.UsageAt(key.Index), databases.Now),
    };
}

/// <summary>A key, by its index in its database.</summary>
internal readonly record struct Victim(Keyspace Keyspace, int Index)
{
    public void PrefetchEntry() => Keyspace.PrefetchEntryAt(Index);

    public void PrefetchValue() => Keyspace.PrefetchValueAt(Index);
}
