namespace Redis.Server.Tests.Chaos.Workloads;

/// <summary>
/// A large hash that migrates between groups while clients increment its fields and run FLUSHALL. It must be complete
/// or absent, and a copy in transit must never reappear after a flush.
/// </summary>
internal sealed class FlushWorkload(string prefix, Journal journal, Tally tally)
    : Workload("FLUSHALL", prefix, journal, tally)
{
    private const int StepsAFlush = 60;
    private const string Whole = "302";
    private const string Count =
        "if redis.call('HSETNX', KEYS[1], 'birth', ARGV[1]) == 1 then local text = string.rep('x', 1100) "
        + "for i = 1, 300 do redis.call('HSET', KEYS[1], i, ARGV[1] .. text) end end "
        + "local birth, count = redis.call('HGET', KEYS[1], 'birth'), redis.call('HINCRBY', KEYS[1], 'count', 1) "
        + "return {birth, tostring(count), tostring(redis.call('HLEN', KEYS[1])), "
        + "tostring(birth == ARGV[1] and count ~= 1)}";

    private readonly Lock _lock = new();
    private readonly string _key = $"{prefix}flushed";
    private readonly List<(string Birth, string Count, long Invoked, long Answered)> _counts = [];
    private long _births;

    public override async Task StepAsync(ChaosClient client)
    {
        if (client.Random.Next(StepsAFlush) == 0)
        {
            await AskAsync(client, true, "FLUSHALL");
            return;
        }

        long invoked = Journal.Now;
        Answer answer = await AskAsync(client, true, "EVAL", Count, "1", _key, $"{Interlocked.Increment(ref _births)}");
        if (answer.Fate != RequestOutcome.Done)
            return;

        // The last case: the hash was recreated on top of the remains of an earlier one.
        if (answer.Last.Elements is not [var birth, var count, { AsString: Whole }, { AsString: "false" }])
        {
            Saw("part of a value", $"{_key} answers {answer.Text}");
            return;
        }

        lock (_lock)
            _counts.Add((birth.AsString, count.AsString, invoked, Journal.Now));
    }

    protected override IEnumerable<Anomaly> CheckHistory()
    {
        foreach (var same in _counts.CountBy(one => (one.Birth, one.Count)).Where(same => same.Value > 1))
            yield return new Anomaly("lost update", $"{_key} has answered {same.Key} {same.Value} times");

        // Each generation existed at least from its first reply to its last request, and no other may overlap it.
        (string Birth, long From, long To)[] lives = [.. _counts.GroupBy(one => one.Birth)
            .Select(life => (life.Key, life.Min(one => one.Answered), life.Max(one => one.Invoked)))];
        foreach ((string birth, long from, long to) in lives)
        {
            if (Array.Exists(lives, other => other.Birth != birth && other.From < to && from < other.To))
                yield return new Anomaly("value that came back", $"{_key} of birth {birth} was seen around another");
        }
    }
}
