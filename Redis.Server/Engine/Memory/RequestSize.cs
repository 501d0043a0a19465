using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>The length of a request, and an estimate of the number of its arguments.</summary>
internal readonly record struct RequestSize(long Length, long Arguments)
{
    private const int Samples = 32;
    private const int SampleBytes = 512;

    /// <summary>About the most data that the arguments become.</summary>
    public long DataBytes => Length + (Arguments * CountedSize.OrderedEntry);

    /// <summary>Estimates the size from the request or its first part, without parsing it.</summary>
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
