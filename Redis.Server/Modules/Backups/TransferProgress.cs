namespace Redis.Server.Modules.Backups;

/// <summary>
/// Reports the progress of a backup's or a restore's transfer every ten percent, and at least every few seconds. Small
/// transfers are not reported.
/// </summary>
/// <param name="verb">The operation, such as "sent".</param>
/// <param name="total">The total number of bytes.</param>
/// <param name="output">Receives the progress lines.</param>
internal sealed class TransferProgress(string verb, long total, Action<string> output)
{
    private const long MinReportedBytes = 4 << 20;

    private static readonly TimeSpan MaxReportInterval = TimeSpan.FromSeconds(5);

    private long _done;
    private long _reportedAt = Platform.Timestamp;

    public void Add(long bytes)
    {
        long before = _done;
        _done += bytes;
        if (total <= MinReportedBytes)
            return;

        bool hasReachedNextTenth = _done * 10 / total > before * 10 / total;
        if (hasReachedNextTenth || Platform.ElapsedSince(_reportedAt) > MaxReportInterval)
        {
            output($"  {verb} {InfoText.HumanBytes(_done)} of {InfoText.HumanBytes(total)} ({_done * 100 / total} %)");
            _reportedAt = Platform.Timestamp;
        }
    }
}
