using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Shows the progress of a restore's transfer on the terminal. A pipe or a file gets a line every ten percent, and at
/// least every few seconds, unless the transfer is small.
/// </summary>
internal sealed class TransferProgress(long total, ToolContext context)
{
    private const long MinReportedBytes = 4 << 20;

    private static readonly TimeSpan MaxReportInterval = TimeSpan.FromSeconds(5);

    private long _done;
    private long _reportedAt = Platform.Timestamp;

    public static string Describe(string verb, long done, long total) =>
        $"{verb} {InfoText.HumanBytes(done)} of {InfoText.HumanBytes(total)} ({done * 100 / Math.Max(total, 1)} %)";

    public void Add(string verb, long bytes)
    {
        long before = _done;
        _done += bytes;
        bool isShownInPlace = context is { IsTerminal: true, Progress: not null };
        if (total > MinReportedBytes && !isShownInPlace && IsLineDue(before))
        {
            context.Report($"  {Describe(verb, _done, total)}");
            _reportedAt = Platform.Timestamp;
        }

        context.Progress?.Show(Describe(verb, _done, total));
    }

    private bool IsLineDue(long before)
    {
        bool hasReachedNextTenth = _done * 10 / total > before * 10 / total;
        return hasReachedNextTenth || Platform.ElapsedSince(_reportedAt) > MaxReportInterval;
    }
}
