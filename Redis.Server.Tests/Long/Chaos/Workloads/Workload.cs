namespace Redis.Server.Tests.Chaos.Workloads;

/// <summary>
/// Operations that clients run on the workload's own keys, and the checks of their results. Steps run on many clients
/// concurrently.
/// </summary>
internal abstract class Workload(string name, string prefix, Journal journal, Tally tally)
{
    private readonly Lock _lock = new();
    private readonly List<Anomaly> _seen = [];

    public string Name => name;

    /// <summary>The prefix of all its keys.</summary>
    public string Prefix => prefix;

    /// <summary>One operation of one client.</summary>
    public abstract Task StepAsync(ChaosClient client);

    /// <summary>Reads the final state, after the faults have ended and the clients have stopped.</summary>
    public virtual Task FinishAsync(ChaosCluster cluster) => Task.CompletedTask;

    /// <summary>Returns all anomalies found.</summary>
    public IEnumerable<Anomaly> Check()
    {
        lock (_lock)
            return [.. _seen, .. CheckHistory()];
    }

    protected abstract IEnumerable<Anomaly> CheckHistory();

    protected void Saw(string anomaly, string explanation)
    {
        lock (_lock)
            _seen.Add(new Anomaly(anomaly, explanation));
    }

    /// <summary>Sends requests and records their outcome.</summary>
    protected async Task<Answer> AskAsync(ChaosClient client, bool isWrite, params Request[] requests)
    {
        long invoked = Journal.Now;
        string text = string.Join(" ; ", requests.Select(request => request.ToString()));
        Answer answer;
        try
        {
            answer = await client.AskAsync(requests);
        }
        catch (UnexpectedErrorException error)
        {
            Saw("unexpected error", $"{text} was answered with: {error.Message}");
            answer = Answer.Lost;
        }

        tally.Count(name, answer.Fate, isWrite);
        journal.Request(invoked, client.Name, answer.Fate, $"{text} -> {answer.Text}");
        return answer;
    }

    /// <summary>Sends a transaction without WATCH, which therefore cannot abort, and records its outcome.</summary>
    protected async Task<Answer> AskUnwatchedAsync(ChaosClient client, bool isWrite, params Request[] requests)
    {
        Answer answer = await AskAsync(client, isWrite, requests);
        if (answer.Fate != RequestOutcome.Done || requests[^1].Name != "exec" || !answer.Last.IsNull)
            return answer;
        Saw("transaction aborted for nothing", $"{string.Join(" ; ", requests.Select(request => request.ToString()))} was answered with null, and nothing was watched");
        return Answer.NotSent;
    }

    protected Task<Answer> AskAsync(ChaosClient client, bool isWrite, params string[] words) =>
        AskAsync(client, isWrite, new Request(words));

    /// <summary>Sends a command of the final check, retrying until it is answered.</summary>
    protected static async Task<Reply> AskLeaderAsync(ChaosCluster cluster, params string[] words) =>
        await Eventually.GetAsync($"an answer to {string.Join(' ', words.Take(4))}", async () =>
        {
            ChaosNode leader = await cluster.LeaderAsync();
            using TestClient client = await leader.Server.ConnectAsync();
            Reply reply = await client.CallAsync(words);
            return reply.Kind == '-' ? null : reply;
        });
}
