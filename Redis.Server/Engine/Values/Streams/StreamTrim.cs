namespace Redis.Server.Engine.Values;

/// <summary>The MAXLEN or MINID rule of XTRIM and XADD.</summary>
internal readonly record struct StreamTrim
{
    /// <summary>The number of entries to keep, or -1 to trim by <see cref="MinId"/>.</summary>
    public long MaxLength { get; private init; }

    public bool IsByLength => MaxLength >= 0;

    public StreamId MinId { get; private init; }

    /// <summary>Whether "~" was given: only whole nodes (blocks of entries) are removed.</summary>
    public bool IsApproximate { get; private init; }

    /// <summary>The most entries to remove, or 0 for no limit.</summary>
    public long Limit { get; private init; }

    /// <summary>KEEPREF, DELREF or ACKED: how to treat entries that are pending in a consumer group.</summary>
    public StreamReferences References { get; init; }

    public static StreamTrim ByLength(long maxLength, bool isApproximate = false, long limit = 0) =>
        new() { MaxLength = maxLength, IsApproximate = isApproximate, Limit = limit };

    public static StreamTrim ById(StreamId minId, bool isApproximate = false, long limit = 0) =>
        new() { MaxLength = -1, MinId = minId, IsApproximate = isApproximate, Limit = limit };
}

/// <summary>How deleting a stream entry affects the consumer groups in which it is pending.</summary>
internal enum StreamReferences
{
    /// <summary>KEEPREF: the entry stays in the pending lists.</summary>
    Keep,

    /// <summary>DELREF: the entry is removed from the pending lists.</summary>
    Delete,

    /// <summary>ACKED: only entries that all groups have read and acknowledged are deleted.</summary>
    Acknowledged,
}
