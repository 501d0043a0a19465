using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// The seconds in which applications cannot write. With FAILOVER, the old master pauses its writes, waits until the
/// cluster has them all, and becomes its replica. Its PSYNC promotes the cluster. The Sentinels are switched next.
/// </summary>
/// <remarks>No signal interrupts this, because stopping half-way would leave the clients without a master.</remarks>
internal sealed class HandOver(MigrationSite given)
{
    // FAILOVER's own timeout covers only the wait for the cluster's offset, and not the connection that follows.
    private static readonly TimeSpan OffsetTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan AbortAfter = TimeSpan.FromSeconds(3.5);
    private static readonly TimeSpan LastLookTimeout = TimeSpan.FromSeconds(0.5);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private readonly MigrationSite _site = given with { Stop = CancellationToken.None };

    /// <summary>After this time, the old master's writes are no longer paused.</summary>
    public static TimeSpan LongestPause => AbortAfter + LastLookTimeout;

    /// <summary>Whether the FAILOVER hung, and was aborted.</summary>
    public bool HasAborted { get; private set; }

    private RemoteServer Source => _site.Source;

    private TargetCluster Cluster => _site.Cluster;

    /// <summary>Returns whether the cluster is the master now. If it is not, the old master accepts writes.</summary>
    /// <param name="target">The leader's address as the old master knows it.</param>
    public bool Try(string target) => ToolContext.RunToEnd(() =>
    {
        _site.Report($"{Source} hands over to {target}");
        _site.Try("the hand-over has not begun", () => Source.Require(
            ["FAILOVER", "TO", .. RemoteServer.Words(target), "TIMEOUT", $"{OffsetTimeout.TotalMilliseconds:0}"]));
        return Complete();
    });

    /// <summary>Like <see cref="Try"/>, for a hand-over that has begun earlier.</summary>
    public bool Resume() => ToolContext.RunToEnd(Complete);

    /// <summary>Ends a FAILOVER that an earlier run has left behind. That needs no node and no Sentinel.</summary>
    public void EndPause()
    {
        if (!Source.Info("replication").IsHandingOver)
            return;

        ToolContext.RunToEnd(() =>
        {
            _site.Report($"{Source} is in a FAILOVER, with its writes paused");
            return AwaitOutcome();
        });
    }

    private bool Complete()
    {
        RaftInfo source = AwaitOutcome();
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

    /// <summary>Returns the old master's INFO once its FAILOVER has ended, and ends one that takes too long.</summary>
    private RaftInfo AwaitOutcome()
    {
        RaftInfo? source = null;
        long start = Platform.Timestamp;
        try
        {
            _site.WaitUntilClear(MigrationSite.SentinelTimeout, () =>
            {
                try
                {
                    source = Poll(start);
                    return source.IsHandingOver ? "it does not end" : null;
                }
                catch (IOException exception)
                {
                    return exception.Message;
                }
            });
            return source!;
        }
        catch (IOException exception)
        {
            throw new IOException($"the writes of {Source} may still be paused. If its INFO shows a failover, send it "
                + $"FAILOVER ABORT. Then run this command again. The cause: {exception.Message}", exception);
        }
    }

    private RaftInfo Poll(long start)
    {
        RaftInfo source = Source.Info("replication");
        while (source.IsHandingOver && Platform.ElapsedSince(start) < AbortAfter)
        {
            Platform.Sleep(PollInterval);
            source = Source.Info("replication");
        }

        if (!source.IsHandingOver)
            return source;

        if (IsPromotedAt(source))
            Demote(source.Master);
        else
            HasAborted |= !Source.Call("FAILOVER", "ABORT").IsError;

        return Source.Info("replication");
    }

    /// <summary>Whether the cluster has been promoted with all writes, so that only its reply is outstanding.</summary>
    private bool IsPromotedAt(RaftInfo source) => Cluster.Peek(LastLookTimeout) is { } node
        && node.Field("raft_source").Length == 0
        && node.Field("raft_promoted_replid") == source.Field("master_replid")
        && node.Number("raft_promoted_offset") == source.Number("master_repl_offset");

    /// <summary>Turns the FAILOVER into a plain REPLICAOF, which a broken connection does not undo.</summary>
    private void Demote(string leader)
    {
        // If the FAILOVER aborts by itself meanwhile, this pause keeps out the writes that REPLICAOF would discard.
        Source.Require("CLIENT", "PAUSE", $"{Source.Timeout.TotalMilliseconds * 4:0}", "WRITE");
        try
        {
            string[] follow = ["REPLICAOF", .. RemoteServer.Words(leader)];
            if (Source.Info("replication").IsHandingOver)
                Source.CallInOrder([["MULTI"], ["FAILOVER", "ABORT"], follow, ["EXEC"]]);
        }
        finally
        {
            Source.Call("CLIENT", "UNPAUSE");
        }
    }
}
