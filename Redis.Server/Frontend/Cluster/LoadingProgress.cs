namespace Redis.Server.Frontend.Cluster;

/// <summary>The progress of loading a snapshot. Readable from any thread.</summary>
internal sealed class LoadingProgress(RdbReader reader, long totalBytes)
{
    /// <summary>The value before the first load.</summary>
    public static LoadingProgress None { get; } = new(new RdbReader(Stream.Null, new DataOptions()), 0);

    /// <summary>Unix time in milliseconds.</summary>
    public long StartedAt { get; } = Platform.UnixMilliseconds;

    public long TotalBytes => totalBytes;

    public long LoadedBytes => reader.Offset;

    /// <summary>The memory that the file's writer used; 0 if the file does not record it.</summary>
    public long UsedMemory => reader.UsedMemory;

    public long LoadedKeys => reader.KeysRead;

    public double Percent => totalBytes == 0 ? 0 : 100.0 * LoadedBytes / totalBytes;

    /// <summary>The estimated seconds until the end, at the speed so far; at least 1.</summary>
    public long SecondsLeft => LoadedBytes == 0
        ? 1 : Math.Max(1, (Platform.UnixMilliseconds - StartedAt) * (totalBytes - LoadedBytes) / LoadedBytes / 1000);
}
