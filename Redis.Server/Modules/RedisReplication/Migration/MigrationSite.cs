using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The flags of <c>migrate</c>.</summary>
internal sealed record MigrationOptions(bool IsDryRun, bool IsConfirmed, bool Replaces, bool Rewrites);

/// <summary>What all steps of a migration work with: the servers, the flags and the user's terminal.</summary>
internal sealed record MigrationSite(RemoteServer Source, SentinelGroup? Sentinels, TargetCluster Cluster,
    MigrationOptions Options, ToolContext Context, CancellationToken Stop)
{
    /// <summary>Enough for three rounds of the Sentinels, which ask each server for its INFO every 10 s.</summary>
    public static readonly TimeSpan SentinelTimeout = TimeSpan.FromSeconds(35);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    public bool SourceUsesTls => Source.Access.Tls is not null;

    private string SourceRunId => field ??= QueryRunId();

    public void Report(string line) => Context.Report(line);

    public void Warn(string text) => Context.Report($"warning: {text}");

    public IReadOnlyList<SentinelView> QuerySentinels() => Sentinels?.Query() ?? [];

    /// <summary>The Sentinels may know the old master by another address than the user does.</summary>
    public bool IsSource(WatchedServer server) => RemoteServer.AreSame(server.Address, Source.Address)
        || (SourceRunId.Length > 0 && server.Field("runid") == SourceRunId);

    /// <summary>Has an old server save its configuration, so that a restart does not undo the changes.</summary>
    public void Rewrite(RemoteServer server)
    {
        if (Options.Rewrites)
            server.Require("CONFIG", "REWRITE");
    }

    /// <summary>Runs a step whose failure must not prevent the next, and returns whether it has succeeded.</summary>
    public bool Try(string consequence, Action step)
    {
        try
        {
            step();
            return true;
        }
        catch (IOException exception)
        {
            Warn($"{consequence}: {RemoteServer.Describe(exception)}");
            return false;
        }
    }

    /// <summary>Polls until <paramref name="findObstacle"/> returns null.</summary>
    /// <exception cref="IOException">The time is up. The message is the last obstacle.</exception>
    public void WaitUntilClear(TimeSpan limit, Func<string?> findObstacle)
    {
        long start = Platform.Timestamp;
        while (findObstacle() is { } obstacle)
        {
            if (Platform.ElapsedSince(start) > limit)
                throw new IOException(obstacle);

            Pause();
        }
    }

    /// <summary>Waits between two polls, and throws if the user has stopped the tool.</summary>
    public void Pause()
    {
        Platform.Sleep(PollInterval, Stop);
        Stop.ThrowIfCancellationRequested();
    }

    private string QueryRunId()
    {
        try
        {
            return Source.Info("server").Field("run_id");
        }
        catch (IOException)
        {
            return "";
        }
    }
}
