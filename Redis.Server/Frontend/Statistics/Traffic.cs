namespace Redis.Server.Frontend.Statistics;

/// <summary>Counters of connections: bytes, reads and writes, and answered requests.</summary>
internal readonly record struct Traffic(long BytesIn, long BytesOut, long Reads, long Writes, long Requests);
