namespace Redis.Server.Engine.Values;

/// <summary>
/// Object sizes on the 64-bit managed heap, including the header and type pointer, rounded up to 8 bytes.
/// </summary>
internal static class HeapSize
{
    /// <summary>The size of the object header and type pointer.</summary>
    public const int ObjectOverhead = 16;

    /// <summary>Returns the heap size of a byte array, whose header and length field take 24 bytes.</summary>
    public static long Array(int length) => (length + 24L + 7) & ~7L;
}
