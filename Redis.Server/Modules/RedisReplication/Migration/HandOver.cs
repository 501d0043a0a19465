using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// The seconds in which applications cannot write. With FAILOVER, the old master waits until the cluster has all
/// writes, and becomes its replica. Its PSYNC promotes the cluster. The Sentinels are switched next.
/// </summary>
/// <remarks>
/// If the reply to that PSYNC is lost, the old master is a master again beside the promoted cluster. So the tool holds
/// a pause of its own, and ends it only when the old master is a replica, or the cluster can no longer be promoted.
/// No signal interrupts this, because stopping half-way would leave the clients without a master.
/// </remarks>
internal sealed class HandOver(MigrationSite given)
{
    // FAILOVER's own timeout covers only the wait for the cluster's offset, and not the connection that follows.
    private static readonly TimeSpan OffsetTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan AbortAfter = TimeSpan.FromSeconds(3.5);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    // If the tool is killed, the first pause may safely end by itself. The second waits for the next run.
    private static readonly string[] PauseBeforeFailover = ["CLIENT", "PAUSE", "10000", "WRITE"];
    private static readonly string[] PauseUntilSettled = ["CLIENT", "PAUSE", "3600000", "WRITE"];
    private static readonly string[] Unpause = ["CLIENT", "UNPAUSE"];

    // Like a Sentinel, the tool closes the clients as the role changes, before they can get UNBLOCKED or READONLY.
    private static readonly string[] CloseClients = ["CLIENT", "KILL", "TYPE", "normal"];

    private readonly MigrationSite _site = given with { Stop = CancellationToken.None };
    private readonly OldServerOptions _options = given.OldOptions;

    // The old master keeps this replication id unless it tries to promote the cluster. Null if another run has begun.
    private string? _formerId;

    /// <summary>Whether the FAILOVER hung, and was aborted.</summary>
    public bool HasAborted { get; private set; }

    private RemoteServer Source => _site.Source;

    private TargetCluster Cluster => _site.Cluster;

    /// <summary>Returns whether the cluster is the master now. If it is not, the old master accepts writes.</summary>
    /// <param name="target">The leader's address as the old master knows it.</param>
    public bool Try(string target) => ToolContext.RunToEnd(() =>
    {
        _site.Report($"{Source} hands over to {target}");
        _site.Try("the hand-over has not begun", () => Begin(target));
        return Complete();
    });

    /// <summary>Like <see cref="Try"/>, for a hand-over that has begun earlier.</summary>
    public bool Resume() => ToolContext.RunToEnd(Complete);

    /// <summary>Ends a pause or a FAILOVER that an earlier run has left behind.</summary>
    public void EndPause()
    {
        if (!Source.Info("replication").IsHandingOver && !_options.IsSourceSilenced)
            return;

        ToolContext.RunToEnd(() =>
        {
            _site.Report($"{Source} is in a FAILOVER, and its writes may be paused");
            return Settle();
        });
    }

    private void Begin(string target)
    {
        _formerId = Source.Info("replication").Field("master_replid");
        _options.SilenceSource();
        Source.Require(PauseBeforeFailover);

        // With equal offsets, the role changes before a closed client can connect again.
        _site.WaitUntilClear(OffsetTimeout,
            () => Source.Info("replication").HasSentAllTo(target) ? null : "the cluster has not caught up");
        if (Cluster.Peek(OffsetTimeout) is not { IsLeader: true })
            throw new IOException($"{Cluster.Leader} does not answer as the leader");

        Source.Transact(PauseUntilSettled, CloseClients,
            ["FAILOVER", "TO", .. RemoteServer.Words(target), "TIMEOUT", $"{OffsetTimeout.TotalMilliseconds:0}"]);
    }

    private bool Complete()
    {
        RaftInfo source = Settle();
        if (!source.IsReplica || !Cluster.Includes(source.Master))
        {
            _site.Report($"{Source} has not handed over");
            return false;
        }

        _site.Try($"{Source} would restart as a master", () => _site.Rewrite(Source));
        _site.Report("the cluster is the master");
        if (_site.Sentinels is { } sentinels)
            new SentinelSwitch(_site, sentinels, source.Master).Run();

        return true;
    }

    /// <summary>Returns the old master's INFO once the pause has ended.</summary>
    private RaftInfo Settle()
    {
        long start = Platform.Timestamp;
        try
        {
            _site.WaitDespiteFailures(MigrationSite.SentinelTimeout, () => TryUnpause(start));
        }
        catch (IOException exception)
        {
            throw new IOException(Advice.StillPaused(_site, exception), exception);
        }

        return Source.Info("replication");
    }

    /// <summary>Returns why the writes must still wait, or null.</summary>
    private string? TryUnpause(long start)
    {
        RaftInfo source = EndFailover(start);
        if (source.IsHandingOver)
            return "its FAILOVER does not end";
        if (!_options.IsSourceSilenced)
            return null;

        // After a long pause, the Sentinels may have promoted the cluster too.
        bool isInDoubt = source.Field("master_replid") != _formerId
            || Platform.ElapsedSince(start) > OldServerOptions.MinDownAfter / 2;
        if (!source.IsReplica && isInDoubt)
        {
            if (FindPendingPromotion(source) is { } obstacle)
                return obstacle;

            if (!Cluster.Refresh().IsReplica)
                Demote();
        }

        if (Source.Info("replication").IsReplica)
            Source.Transact(CloseClients, Unpause);
        else
            Source.Require(Unpause);

        _options.EndSilence();
        return null;
    }

    private RaftInfo EndFailover(long start)
    {
        RaftInfo source = Source.Info("replication");
        while (source.IsHandingOver && Platform.ElapsedSince(start) < AbortAfter)
        {
            Platform.Sleep(PollInterval);
            source = Source.Info("replication");
        }

        if (!source.IsHandingOver)
            return source;

        // The operator may have sent this FAILOVER, without a pause.
        _options.SilenceSource();
        Source.Require(PauseUntilSettled);
        HasAborted |= !Source.Call("FAILOVER", "ABORT").IsError;
        return Source.Info("replication");
    }

    /// <summary>Asks whichever node leads now, and has it void a promotion that may still be on its way.</summary>
    private string? FindPendingPromotion(RaftInfo source)
    {
        RaftInfo leader = Cluster.Refresh();
        if (!leader.IsReplica)
            return null;

        string formerId = source.Field("master_replid2");
        if (leader.Fields.GetValueOrDefault(InfoFields.SourceId, formerId) == formerId)
        {
            Cluster.Require("REPLCONF", Promoter.VoidOption, $"{formerId}:{source.Field("master_replid")}");
            return "the cluster has not voided its promotion";
        }

        return _site.QueryAnsweringSentinels().Any(view => view.IsFailingOver) ? "a Sentinel is in a failover" : null;
    }

    /// <summary>Makes the old master a replica, unless it has written anything since the cluster's promotion.</summary>
    private void Demote()
    {
        Source.Require(PauseUntilSettled); // an earlier run's pause may have ended
        if (!SourceChecks.StandsAtPromotion(Source.Info("replication"), Cluster.Latest))
            return;

        _options.PrepareSource(); // a failed run has undone that
        Source.Transact(["REPLICAOF", .. RemoteServer.Words(Cluster.FindAnnouncedLeader())], CloseClients);
    }
}
