namespace Redis.Server.Frontend.Cluster;

/// <summary>The progress of loading a snapshot. Readable from any thread.</summary>
internal sealed class LoadingProgress(RdbReader reader, long totalBytes)
{
    private volatile RdbReader? _reader = reader;
    private (long Bytes, long UsedMemory, long Keys) _final;

    /// <summary>The value before the first load.</summary>
    public static LoadingProgress None { get; } = new(new RdbReader(Stream.Null, new DataOptions()), 0);

    /// <summary>Unix time in milliseconds.</summary>
    public long StartedAt { get; } = Platform.UnixMilliseconds;

    public long TotalBytes => totalBytes;

    public long LoadedBytes => _reader?.Offset ?? _final.Bytes;

    /// <summary>The memory that the file's writer used; 0 if the file does not record it.</summary>
    public long UsedMemory => _reader?.UsedMemory ?? _final.UsedMemory;

    public long LoadedKeys => _reader?.KeysRead ?? _final.Keys;

    public double Percent => totalBytes == 0 ? 0 : 100.0 * LoadedBytes / totalBytes;

    /// <summary>The estimated seconds until the end, at the speed so far; at least 1.</summary>
    public long SecondsLeft => LoadedBytes == 0
        ? 1 : Math.Max(1, (Platform.UnixMilliseconds - StartedAt) * (totalBytes - LoadedBytes) / LoadedBytes / 1000);

    /// <summary>Keeps only the figures, because the reader holds on to what it has read.</summary>
    public void End()
    {
        _final = (LoadedBytes, UsedMemory, LoadedKeys);
        _reader = null;
    }
}
