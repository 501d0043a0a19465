using Microsoft.Extensions.Logging;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Implements the backup-every option. When a backup is due, each node tries to acquire a lease in the replicated state
/// (<see cref="BackupTimes"/>). The node that gets it takes the backup.
/// </summary>
internal sealed class ScheduledBackups(ModuleContext node, ILogger logger) : IDisposable
{
    public const string ThreadName = "backups";

    private static readonly TimeSpan MaxPollInterval = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RenewInterval = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan MaxDelayAfterUnloadable = TimeSpan.FromHours(1);
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(2);

    private readonly CancellationTokenSource _stop = new();
    private readonly Lock _lock = new();
    private readonly BackupTimes _times = BackupTimes.Of(node.Engine);
    private readonly StoreActivity _activity = new();
    private BackgroundThread? _thread;

    /// <summary>Null if there was no backup. Thread-safe.</summary>
    public double? SecondsSinceLast =>
        _times.LastAt > 0 ? Math.Max(0, node.Group.Clock.Estimate - _times.LastAt) / 1000.0 : null;

    private ServerOptions Options => node.Options;

    private TimeSpan Interval => Options.Backups.Interval;

    private bool IsDue => Interval > TimeSpan.Zero && node.Status.State == NodeState.Up
        && node.Group.Clock.Estimate - _times.LastAt >= Interval.TotalMilliseconds;

    /// <summary>Measures <see cref="Conditions.BackupOld"/>. Thread-safe.</summary>
    public Reading MeasureAge()
    {
        if (Interval <= TimeSpan.Zero)
            return new Reading(SecondsSinceLast ?? double.NaN, Limit: double.NaN);

        double age = SecondsSinceLast ?? Math.Max(0, Platform.UnixMilliseconds - node.Status.StartedAt) / 1000.0;
        string cause = _activity.Obstacle ?? "check backup-to on all nodes";
        return new Reading(age, $"there has been no backup for {(long)age} s; {cause}", Interval.TotalSeconds);
    }

    /// <summary>Starts the schedule now, or later when backup-every is set.</summary>
    public void Start()
    {
        Options.Table.Changed += _ => StartThreadIfEnabled();
        StartThreadIfEnabled();
    }

    /// <summary>
    /// Cancels a backup in progress, and waits for it to stop. The backup may be piped into an external program that
    /// stores it. If that program outlived this process, it would store the truncated input as a backup.
    /// </summary>
    public void Dispose()
    {
        _stop.Cancel();
        _thread?.Join(StopTimeout);
    }

    private void StartThreadIfEnabled()
    {
        lock (_lock)
        {
            if (_thread is null && Interval > TimeSpan.Zero && !_stop.IsCancellationRequested)
                _thread = BackgroundThread.Start(ThreadName, Run);
        }
    }

    /// <summary>
    /// Whether backups are still enabled. If the option was turned off, clears the thread field, so that a new thread
    /// starts when it is turned on again.
    /// </summary>
    private bool ShouldContinue()
    {
        lock (_lock)
        {
            // After a stop the field is kept, because Dispose joins the thread.
            bool isEnabled = Interval > TimeSpan.Zero && !_stop.IsCancellationRequested;
            if (!isEnabled && !_stop.IsCancellationRequested)
                _thread = null;
            return isEnabled;
        }
    }

    private void Run()
    {
        string lastFailure = "";
        while (ShouldContinue())
        {
            TimeSpan delay = Min(MaxPollInterval, Interval / 10);
            if (IsDue)
            {
                _activity.Begin();
                string failure = TryBackUp(out bool isUnloadable);
                _activity.End(failure);
                if (failure.Length > 0 && failure != lastFailure)
                    logger.LogWarning("The cluster could not be backed up: {Reason}", failure);

                if (failure.Length > 0)
                    delay = Min(isUnloadable ? MaxDelayAfterUnloadable : MaxRetryDelay, Interval / 4);
                lastFailure = failure;
            }

            Platform.Sleep(delay, _stop.Token);
        }
    }

    /// <summary>
    /// Takes a backup unless another node holds the lease. Returns the reason for a failure, or an empty string.
    /// </summary>
    private string TryBackUp(out bool isUnloadable)
    {
        isUnloadable = false;
        try
        {
            NodeAccess access = Access();
            IReadOnlyList<MappedGroup> groups = ClusterMap.Discover(access, [Options.AdvertisedAddress]);
            // The first shard group keeps the lease for the whole cluster.
            using LeaderLink leader = new(access, groups[0].Addresses);
            if (!TryAcquireLease(leader))
                return "";

            IBackupStore store =
                Options.Backups.OpenStore(
                    Options.ResolvePath(Options.Backups.Destination), BackupStores.DefaultTimeout, _stop.Token);
            using ITimer renewing = Platform.Time.CreateTimer(_ => Renew(leader), null, RenewInterval, RenewInterval);
            BackupRun run = new(access, groups[0].Addresses, store, node.SnapshotCheck,
                line => logger.LogWarning("Backup: {Line}", line), _stop.Token);
            (string name, BackupContents contents, LoadVerdict verdict) = run.Run(Options.Backups.RetentionCount);
            logger.LogInformation("The cluster is backed up: {Name}, {Bytes} bytes", name, contents.Size);
            if (verdict.IsUndecided)
                logger.LogWarning("Only the checksum of {Name} is verified: {Reason}", name, verdict.Reason);

            return "";
        }
        catch (Exception exception) when (exception is IOException or FormatException or OperationCanceledException)
        {
            isUnloadable = exception is UnloadableBackupException;
            return _stop.IsCancellationRequested ? "" : exception.Message;
        }
        catch (Exception exception)
        {
            logger.LogError(exception, "A backup failed because of a bug. Please report the following");
            return exception.Message; // a failed backup must not stop the node
        }
    }

    /// <summary>The credentials that nodes use for each other.</summary>
    private NodeAccess Access()
    {
        (string user, string password) = Options.PeerCredentials ?? ("", "");
        return new NodeAccess(user, password, Options.PeersUseTls ? node.Tls.ClientTo : null);
    }

    /// <summary>Acquires or renews the backup lease. Returns false if the leader does not grant it.</summary>
    private bool TryAcquireLease(LeaderLink leader)
    {
        string holder = node.Group.Members.NameOf(node.Group.Self.NodeId);
        RespReply reply = leader.Call("RAFT.BACKUP", "BEGIN", holder, ((long)Interval.TotalMilliseconds).ToString());
        if (reply.IsError)
            throw new IOException(reply.Text);
        return reply.Text == "1";
    }

    /// <summary>Renews the lease, so that no other node starts a backup.</summary>
    private void Renew(LeaderLink leader)
    {
        if (!Monitor.TryEnter(leader))
            return; // the previous renewal is still running

        try
        {
            _ = TryAcquireLease(leader);
        }
        catch (IOException)
        {
            // The next renewal retries.
        }
        finally
        {
            Monitor.Exit(leader);
        }
    }

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;
}
