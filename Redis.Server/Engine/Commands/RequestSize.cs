using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>The length of a request, and an estimate of the number of its arguments.</summary>
internal readonly record struct RequestSize(long Length, long Arguments)
{
    private const int MaxSampleBytes = 16 * 1024;

    /// <summary>About the most data that the arguments become.</summary>
    public long DataBytes => Length + (Arguments * CountedSize.OrderedEntry);

    /// <summary>Estimates the size from the first bytes, without parsing them.</summary>
    public static RequestSize Of(ReadOnlySpan<byte> start, long length)
    {
        start = start[..Math.Min(start.Length, MaxSampleBytes)];
        return new RequestSize(length, start.Count("\r\n$"u8) * length / Math.Max(start.Length, 1));
    }
}
