namespace Raft.Storage;

/// <summary>The finalizer of SplitMix64. Stored hashes depend on it, so it is frozen.</summary>
internal static class SplitMix
{
    /// <summary>A bijection in which each input bit changes half of the bits.</summary>
    public static long Mix(long value)
    {
        value = (value ^ (value >>> 30)) * unchecked((long)0xBF58476D1CE4E5B9);
        value = (value ^ (value >>> 27)) * unchecked((long)0x94D049BB133111EB);
        return value ^ (value >>> 31);
    }
}
