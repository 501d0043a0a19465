using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks.Production;

/// <summary>
/// Runs application.py, a redis-py program with three writers and three workers that pop, and checks the replies that
/// it has recorded against the data.
/// </summary>
[UnsupportedOSPlatform("windows")]
internal sealed class Ledger(ProductionCluster cluster, string path)
{
    public const string Python = "/usr/bin/python3";

    private const int ThreadsOfAnApplication = 6;

    private readonly List<string> _running = [];
    private readonly HashSet<string> _writtenOff = [];
    private readonly HashSet<string> _lostInTransit = [];
    private int _started;
    private int _checked;

    /// <summary>The number of outcomes so far.</summary>
    public int Position => Read().Length;

    /// <summary>Starts an application whose client is this code's variable "redis", and returns its name.</summary>
    public Task<string> StartAsync(string sample) => StartAsync(sample, command => cluster.RunAsync(command));

    /// <summary>Starts the production page's application beside its proxy, and returns its name.</summary>
    public Task<string> StartWithProxyAsync() =>
        StartAsync(cluster.ProxySample, command => cluster.RunOnAsync("app", command));

    private async Task<string> StartAsync(string sample, Func<string, Task> run)
    {
        string name = $"app{++_started}";
        string program = Machines.Quoted(ProductionCluster.PathOf("application.py"));
        _running.Add(name);
        await run($"({Python} {program} {name} {Machines.Quoted(sample)} {path} >>$ROOT/$MACHINE/output 2>&1 &)");
        await ProgressAsync();
        return name;
    }

    /// <summary>Waits until every thread has completed a request that it began after this call.</summary>
    public Task ProgressAsync() => ProgressAsync(_running, Eventually.Limit);

    public Task ProgressAsync(IReadOnlyList<string> applications, TimeSpan limit)
    {
        int from = Position;
        return Eventually.TrueAsync("every thread of the applications to be served", () => Task.FromResult(
            Read()[from..].GroupBy(outcome => outcome.Thread)
                .Count(thread => applications.Contains(thread.Key.Split('/')[0])
                    && thread.Skip(1).Any(outcome => outcome.Kind is "write" or "pop"))
            == applications.Count * ThreadsOfAnApplication), limit);
    }

    public async Task StopAsync()
    {
        foreach (string name in _running)
            await File.WriteAllTextAsync($"{path}.{name}.stop", "");
        await Eventually.TrueAsync("the applications to end",
            () => Task.FromResult(!_running.Except(Read().Select(outcome => outcome.Thread)).Any()));
        _running.Clear();
    }

    /// <summary>The errors and broken connections since a position.</summary>
    public IEnumerable<string> FailuresSince(int position) =>
        Read()[position..].Where(outcome => outcome.Kind.EndsWith("-failed", StringComparison.Ordinal))
            .Select(outcome => outcome.ToString());

    /// <summary>Excuses the writes since a position, which the procedure is documented to discard.</summary>
    public void WriteOffSince(int position) => _writtenOff.UnionWith(Jobs(Read()[position..], "write"));

    /// <summary>
    /// Stops the applications. Every acknowledged write must be there, and its job must be popped or still queued.
    /// </summary>
    /// <param name="client">A redis-cli command line that reaches the data.</param>
    /// <param name="mayLoseJobsInTransit">Whether each pop whose connection broke may have lost its job.</param>
    public async Task CheckAsync(string client, bool mayLoseJobsInTransit)
    {
        await StopAsync();
        Outcome[] outcomes = Read();
        string[] acknowledged = [.. Jobs(outcomes, "write").Except(_writtenOff)];
        string[] stored = (await cluster.RunAsync($"{client} SMEMBERS written", isQuiet: true)).Split('\n');
        string[] queued = (await cluster.RunAsync($"{client} LRANGE jobs 0 -1", isQuiet: true)).Split('\n');
        string[] lost = [.. acknowledged.Except(Jobs(outcomes, "pop")).Except(queued).Except(_lostInTransit)];
        int brokenPops = outcomes[_checked..].Count(outcome => outcome.Kind == "pop-failed");
        await TestContext.Out.WriteLineAsync(
            $"{acknowledged.Length} acknowledged writes, {brokenPops} failed pops, {lost.Length} jobs lost in transit");
        Assert.That(acknowledged, Is.Not.Empty);
        Assert.That(acknowledged.Except(stored), Is.Empty, "acknowledged writes that are missing");
        Assert.That(lost, Has.Length.AtMost(mayLoseJobsInTransit ? brokenPops : 0), "lost jobs");
        _lostInTransit.UnionWith(lost);
        _checked = outcomes.Length;
    }

    /// <summary>The jobs that were popped since a position, and those that are still queued.</summary>
    public async Task<string[]> JobsSinceAsync(int position, string client) =>
    [
        .. Jobs(Read()[position..], "pop"),
        .. (await cluster.RunAsync($"{client} LRANGE jobs 0 -1", isQuiet: true)).Split('\n')[..^1],
    ];

    private static IEnumerable<string> Jobs(Outcome[] outcomes, string kind) =>
        outcomes.Where(outcome => outcome.Kind == kind).Select(outcome => outcome.Detail);

    // The last line may be incomplete.
    private Outcome[] Read() => !File.Exists(path) ? [] :
        [.. File.ReadAllText(path).Split('\n')[..^1].Select(line => line.Split(' ', 3))
            .Select(words => new Outcome(words[0], words[1], words[2]))];

    private sealed record Outcome(string Thread, string Kind, string Detail);
}
