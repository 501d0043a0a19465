namespace Redis.Server.Modules.Backups;

/// <summary>
/// Supplies the cause for the health warning that a backup or the log archive is overdue. A backup store that hangs
/// raises no error, so this class tracks the running attempt's duration as well as the last failure. One thread calls
/// Begin and End around each attempt, and any thread may read Obstacle.
/// </summary>
internal sealed class StoreActivity
{
    private const int HungSeconds = 10;
    private const long Never = long.MaxValue / 2; // in the far future, so that no attempt seems to hang

    private long _beganAt = Never;
    private volatile string _failure = "";

    /// <summary>The cause of a delay; null if none is known.</summary>
    public string? Obstacle
    {
        get
        {
            long seconds = (Platform.TickCount - Volatile.Read(ref _beganAt)) / 1000;
            if (seconds >= HungSeconds)
            {
                return $"an attempt has been running for {seconds} s. "
                    + "Check whether the disk or the program of backup-to hangs";
            }

            return _failure is [_, ..] failure ? $"the last attempt failed: {failure}" : null;
        }
    }

    public void Begin() => Volatile.Write(ref _beganAt, Platform.TickCount);

    /// <param name="failure">Empty after a success.</param>
    public void End(string failure)
    {
        _failure = failure;
        Volatile.Write(ref _beganAt, Never);
    }
}
