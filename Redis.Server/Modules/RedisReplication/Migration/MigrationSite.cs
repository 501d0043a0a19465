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

    public CommandTable Commands => field ??= Context.SnapshotCheck.CreateState().Table;

    public UserCopy Users => field ??= new(this);

    public OldServerOptions OldOptions => field ??= new(this);

    private string SourceRunId => field ??= QueryRunId();

    public void Report(string line) => Context.Report(line);

    public void Warn(string text) => Context.Report($"warning: {text}");

    public IReadOnlyList<SentinelView> QuerySentinels() => Sentinels?.Query() ?? [];

    /// <summary>For a step that must go on even if no Sentinel answers.</summary>
    public IReadOnlyList<SentinelView> QueryAnsweringSentinels()
    {
        IReadOnlyList<SentinelView> views = [];
        Try("the Sentinels could not be asked", () => views = QuerySentinels());
        return views;
    }

    /// <summary>Whether Sentinels that the user has not named monitor a server; null if it refuses to say.</summary>
    public bool? HasUnnamedSentinels(RemoteServer.Caller call)
    {
        if (Sentinels is not null)
            return false;

        return call("PUBSUB", "NUMSUB", SentinelGroup.HelloChannel).Items is [_, var count] ? count.Text != "0" : null;
    }

    /// <summary>Asks the user to type a word, unless --yes is given.</summary>
    public void Confirm(string word, string consequence)
    {
        if (Options.IsConfirmed)
            return;

        Report($"The cut-over pauses the writes for a few seconds. {consequence}".TrimEnd());
        Context.Output.Write($"Type \"{word}\" to go on: ");
        Context.Output.Flush();

        // Reading the terminal cannot be cancelled, but waiting for it can.
        string? answer = Task.Run(Context.Input.ReadLine).WaitAsync(Stop).GetAwaiter().GetResult();
        if (answer?.Trim() != word)
            throw new IOException("the cut-over was not confirmed, so the master stays the same");
    }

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

    /// <summary>Like <see cref="WaitUntilClear"/>, but a failure is only another obstacle.</summary>
    public void WaitDespiteFailures(TimeSpan limit, Func<string?> findObstacle) => WaitUntilClear(limit, () =>
    {
        try
        {
            return findObstacle();
        }
        catch (IOException exception)
        {
            return RemoteServer.Describe(exception);
        }
    });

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
