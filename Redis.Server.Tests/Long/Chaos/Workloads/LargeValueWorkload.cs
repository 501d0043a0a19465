namespace Redis.Server.Tests.Chaos.Workloads;

/// <summary>
/// A hash of a third of a megabyte whose fields all clients increment. It takes long to migrate, and changes throughout
/// the migration.
/// </summary>
internal sealed class LargeValueWorkload(string prefix, Journal journal, Tally tally)
    : Workload("large values", prefix, journal, tally)
{
    private const int Fields = 300;
    private const string Count =
        "if redis.call('EXISTS', KEYS[1]) == 0 then local text = string.rep('x', 1100) for i = 1, 300 do redis.call('HSET', KEYS[1], i, i .. text) end end return redis.call('HINCRBY', KEYS[1], 'count', 1)";

    private readonly Lock _lock = new();
    private readonly string _key = $"{prefix}large";
    private readonly HashSet<string> _counts = [];
    private int _maybeCounted;

    public override async Task StepAsync(ChaosClient client)
    {
        Answer answer = await AskAsync(client, true, client.Random.Next(3) == 0 || _counts.Count == 0
            ? new Request("EVAL", Count, "1", _key) : new Request("HINCRBY", _key, "count", "1"));
        lock (_lock)
        {
            if (answer.Fate == RequestOutcome.Done && !_counts.Add(answer.Text))
                Saw("update that came twice", $"two increments in {_key} were answered with {answer.Text}");
            _maybeCounted += answer.Fate == RequestOutcome.Unknown ? 1 : 0;
        }
    }

    public override async Task FinishAsync(ChaosCluster cluster)
    {
        if (_counts.Count == 0)
            return;
        long count = long.Parse((await AskLeaderAsync(cluster, "HGET", _key, "count")).AsString,
            System.Globalization.CultureInfo.InvariantCulture);
        if (count < _counts.Count || count > _counts.Count + _maybeCounted)
        {
            Saw("lost update", $"{_key} has counted to {count}, after {_counts.Count} increments were acknowledged and {_maybeCounted} lost");
        }

        string length = ReplyText.Of(await AskLeaderAsync(cluster, "HLEN", _key));
        if (length != $":{Fields + 1}")
            Saw("part of a value", $"{_key} has {length} fields");
    }

    protected override IEnumerable<Anomaly> CheckHistory() => [];
}
