namespace Redis.Server.Frontend;

/// <summary>Bytes and system calls of connections, and the requests that were answered.</summary>
internal readonly record struct Traffic(long BytesIn, long BytesOut, long Reads, long Writes, long Requests)
{
    public static Traffic operator +(Traffic a, Traffic b) =>
        new(a.BytesIn + b.BytesIn, a.BytesOut + b.BytesOut, a.Reads + b.Reads, a.Writes + b.Writes,
            a.Requests + b.Requests);

    public static Traffic operator -(Traffic a, Traffic b) =>
        new(a.BytesIn - b.BytesIn, a.BytesOut - b.BytesOut, a.Reads - b.Reads, a.Writes - b.Writes,
            a.Requests - b.Requests);
}
