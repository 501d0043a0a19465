namespace Redis.Server.Frontend.Statistics;

/// <summary>Counters of connections: bytes, reads and writes, and answered requests.</summary>
internal readonly record struct Traffic(long BytesIn, long BytesOut, long Reads, long Writes, long Requests)
{
    public static Traffic operator +(Traffic a, Traffic b) =>
        new(a.BytesIn + b.BytesIn, a.BytesOut + b.BytesOut, a.Reads + b.Reads, a.Writes + b.Writes,
            a.Requests + b.Requests);

    public static Traffic operator -(Traffic a, Traffic b) =>
        new(a.BytesIn - b.BytesIn, a.BytesOut - b.BytesOut, a.Reads - b.Reads, a.Writes - b.Writes,
            a.Requests - b.Requests);
}
