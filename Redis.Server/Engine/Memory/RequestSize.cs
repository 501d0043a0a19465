using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// A request's length in bytes and its estimated number of arguments. They decide how much data must be evicted to make
/// space for the request.
/// </summary>
internal readonly record struct RequestSize(long Length, long Arguments)
{
    private const int Samples = 32;
    private const int SampleBytes = 512;

    /// <summary>
    /// A rough upper bound of the data that the request adds, as if each argument became a member of a sorted set.
    /// </summary>
    public long DataBytes => Length + (Arguments * CountedSize.OrderedEntry);

    /// <summary>
    /// Counts the arguments in the request's first bytes without parsing them, and extrapolates to its whole length.
    /// </summary>
    public static RequestSize Of(ReadOnlySpan<byte> start, long length)
    {
        ReadOnlySpan<byte> marker = "\r\n$"u8; // precedes each argument in RESP
        if (start.Length <= Samples * SampleBytes)
            return new RequestSize(length, start.Count(marker) * length / Math.Max(start.Length, 1));

        // The samples are spread out, because a transaction may have many short arguments beside a long one.
        int count = 0;
        for (int i = 0; i < Samples; i++)
            count += start.Slice(start.Length / Samples * i, SampleBytes).Count(marker);

        return new RequestSize(length, count * length / (Samples * SampleBytes));
    }
}
