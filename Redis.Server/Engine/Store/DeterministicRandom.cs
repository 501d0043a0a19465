namespace Redis.Server.Engine.Store;

/// <summary>
/// Random numbers that are the same on every replica: xoshiro256** (Blackman, Vigna), seeded by SplitMix64 from an
/// entry's term and index.
/// </summary>
internal sealed class DeterministicRandom
{
    private ulong _s0, _s1, _s2, _s3;

    public void Seed(long term, long index)
    {
        ulong state = (ulong)term * 0xD1342543DE82EF95 + (ulong)index;
        _s0 = SplitMix(ref state);
        _s1 = SplitMix(ref state);
        _s2 = SplitMix(ref state);
        _s3 = SplitMix(ref state);
    }

    /// <summary>Returns an independent generator that continues with the same sequence.</summary>
    public DeterministicRandom Copy() => (DeterministicRandom)MemberwiseClone();

    /// <summary>Returns an independent generator, which is seeded with this one's next number.</summary>
    public DeterministicRandom Fork() => From(unchecked((long)NextBits()));

    public static DeterministicRandom From(long seed)
    {
        DeterministicRandom random = new();
        random.Seed(0, seed);
        return random;
    }

    public ulong NextBits()
    {
        ulong result = ulong.RotateLeft(_s1 * 5, 7) * 9;
        ulong shifted = _s1 << 17;
        _s2 ^= _s0;
        _s3 ^= _s1;
        _s1 ^= _s2;
        _s0 ^= _s3;
        _s2 ^= shifted;
        _s3 = ulong.RotateLeft(_s3, 45);
        return result;
    }

    /// <summary>A number from 0 to <paramref name="bound"/> - 1 (bound at least 1).</summary>
    public int Next(int bound) => (int)(((NextBits() >> 32) * (ulong)bound) >> 32);

    /// <summary>A number from 0 to <paramref name="bound"/> - 1 (bound at least 1).</summary>
    public long Next(long bound) => (long)Math.BigMul(NextBits(), (ulong)bound, out _);

    /// <summary>A number in [0, 1).</summary>
    public double NextDouble() => (NextBits() >> 11) * (1.0 / (1UL << 53));

    private static ulong SplitMix(ref ulong state)
    {
        ulong z = state += 0x9E3779B97F4A7C15;
        z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9;
        z = (z ^ (z >> 27)) * 0x94D049BB133111EB;
        return z ^ (z >> 31);
    }
}
