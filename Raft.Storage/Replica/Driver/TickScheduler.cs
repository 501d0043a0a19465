namespace Raft.Storage.Driver;

/// <summary>
/// Owns a replica's clock, the thread or timer that calls <see cref="RaftReplica.Tick"/>, and decides when each tick is
/// due.
/// </summary>
/// <remarks>
/// In an idle cluster the clock may sleep: it skips ticks until a Raft timer is due (UntilDue), for about a second at
/// most. A step can wake it earlier.
/// </remarks>
internal sealed class TickScheduler(RaftReplica replica, IReplicaHost host, ReplicaOptions options) : IDisposable
{
    private static readonly TimeSpan ShortestTick = TimeSpan.FromMilliseconds(1);

    // The longest tick interval while the log is quickly using up the free disk space.
    private static readonly TimeSpan FillingDiskTick = TimeSpan.FromMilliseconds(10);

    // Housekeeping continues at about this interval while the cluster is quiescent (idle, with fewer heartbeats).
    private static readonly TimeSpan LongestSleep = TimeSpan.FromSeconds(1);

    private INodeClock? _clock;

    public void Start()
    {
        bool isRealTime = options.TimeProvider is BootClock;
        if (options.SharesClock && (isRealTime || Platform.IsSimulated))
        {
            // The nodes of the process share this clock's threads. Only it sleeps while the cluster is quiescent.
            _clock = new SharedClock(PlanNextTick, replica.Tick);
            replica.Steps.WakeClock = _clock.Wake;
        }
        else if (isRealTime)
        {
            _clock = new RaftClock(PlanNextTick, replica.Tick); // has a thread of its own
        }
        else
        {
            _clock = new TimerClock(options.TimeProvider, PlanNextTick, replica.Tick);
        }
    }

    /// <summary>Ends the clock's current wait, because the next tick may be due earlier than planned.</summary>
    public void Wake() => _clock?.Wake();

    public void Dispose() => _clock?.Dispose();

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    /// <summary>Returns the time until the next tick, and puts the clock to sleep in a quiescent cluster.</summary>
    private TimeSpan PlanNextTick()
    {
        TimeSpan next = TryBeginSleep() ?? host.TickInterval;

        // Tick exactly when the election timeout expires. If timeouts were rounded up to a common tick interval,
        // servers that drew different timeouts would still campaign together and split the vote.
        next = Min(next, replica.Read(static server => server.UntilCampaign, TimeSpan.MaxValue));
        if (replica.Disk.IsFilling)
            next = Min(next, FillingDiskTick);

        return next > ShortestTick ? next : ShortestTick;
    }

    /// <summary>Returns how long the clock sleeps unless a step wakes it, or null if it must keep ticking.</summary>
    private TimeSpan? TryBeginSleep()
    {
        using (replica.Steps.Lock())
        {
            if (replica.Steps.Server is not { } server || !replica.Steps.TrySleep(server))
                return null;

            // Round up to a common grid, so that the process wakes once for many replicas. A heartbeat is then late by
            // at most a quarter of the election timeout.
            long grid = Math.Max(1, Min(server.Options.ElectionTimeout, LongestSleep).Ticks / 4);
            long now = replica.Time.Elapsed().Ticks;
            long due = now + Min(server.UntilDue, LongestSleep).Ticks;
            long dueOnGrid = due + grid - (due % grid);
            return new TimeSpan(dueOnGrid - now);
        }
    }
}
