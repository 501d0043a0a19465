using System.Globalization;

namespace Redis.Server.Tests.Chaos.Workloads;

/// <summary>
/// Jobs in a stream shared by a consumer group. No accepted job is lost or duplicated, none is delivered to two
/// consumers unless one claimed it from the other, and each is completed once.
/// </summary>
internal sealed class ConsumerGroupWorkload(string prefix, Journal journal, Tally tally)
    : Workload("consumer groups", prefix, journal, tally)
{
    private const string Group = "workers";
    private const string Create = "redis.pcall('XGROUP', 'CREATE', KEYS[1], ARGV[1], '0', 'MKSTREAM') return 1";

    private readonly Lock _lock = new();
    private readonly string _stream = $"{prefix}jobs";
    private readonly Dictionary<int, string> _added = [];
    private readonly Dictionary<string, string> _deliveredTo = []; // the first consumer of each entry
    private readonly HashSet<string> _claimed = [];
    private readonly HashSet<string> _done = [];
    private readonly HashSet<string> _maybeDone = [];
    private string[]? _pending; // null: it could not be read
    private int _lastJob;
    private string _latestId = "0-0";
    private volatile bool _hasGroup;

    public override async Task StepAsync(ChaosClient client)
    {
        if (!_hasGroup)
        {
            _hasGroup = (await AskAsync(client, true, "EVAL", Create, "1", _stream, Group)).Fate == RequestOutcome.Done;
            return;
        }

        switch (client.Random.Next(6))
        {
            case < 3:
                await AddAsync(client);
                break;
            case < 5:
                await WorkAsync(client, isClaim: false, "XREADGROUP", "GROUP", Group, client.Name, "COUNT", "4",
                    "STREAMS", _stream, ">");
                break;
            default:
                await WorkAsync(client, isClaim: true, "XAUTOCLAIM", _stream, Group, client.Name, "200", "0", "COUNT",
                    "4");
                break;
        }
    }

    public override async Task FinishAsync(ChaosCluster cluster)
    {
        if (!_hasGroup)
            return;
        Dictionary<int, string> there = [];
        foreach (Reply entry in (await AskLeaderAsync(cluster, "XRANGE", _stream, "-", "+")).Elements)
        {
            int job = int.Parse(entry.Elements[1].Elements[1].AsString, CultureInfo.InvariantCulture);
            if (!there.TryAdd(job, entry.Elements[0].AsString))
                Saw("job that came twice", $"job {job} is in {_stream} as {there[job]} and as {entry.Elements[0].AsString}");
        }

        foreach ((int job, string id) in _added)
        {
            if (there.GetValueOrDefault(job) != id)
                Saw("lost job", $"job {job} was acknowledged as {id}, and {_stream} has it as {there.GetValueOrDefault(job) ?? "nothing"}");
        }

        _pending = [.. (await AskLeaderAsync(cluster, "XPENDING", _stream, Group, "-", "+", "1000000")).Elements.Select(
            entry => entry.Elements[0].AsString)];
    }

    protected override IEnumerable<Anomaly> CheckHistory()
    {
        if (_pending is null)
            yield break;
        HashSet<string> pending = [.. _pending];
        foreach (string id in _deliveredTo.Keys.Union(_claimed)
            .Where(id => !pending.Contains(id) && !_done.Contains(id) && !_maybeDone.Contains(id)))
        {
            yield return new Anomaly(
                "delivered and forgotten", $"{id} of {_stream} was delivered, never acknowledged, and is not pending");
        }

        foreach (string id in _done.Where(pending.Contains))
            yield return new Anomaly("done and still pending", $"{id} of {_stream}");
    }

    private async Task AddAsync(ChaosClient client)
    {
        int job = Interlocked.Increment(ref _lastJob);
        string latest;
        lock (_lock)
            latest = _latestId;
        Answer answer = await AskAsync(client, true, "XADD", _stream, "*", "job", $"{job}");
        if (answer.Fate != RequestOutcome.Done)
            return;
        string id = answer.Last.AsString;
        lock (_lock)
        {
            _added.Add(job, id);
            if (Compare(id, latest) <= 0)
                Saw("id that went back", $"{_stream} gave {id} to a job that was added after {latest} was acknowledged");
            if (Compare(id, _latestId) > 0)
                _latestId = id;
        }
    }

    private async Task WorkAsync(ChaosClient client, bool isClaim, params string[] words)
    {
        Answer answer = await AskAsync(client, true, words);
        if (answer.Fate != RequestOutcome.Done || answer.Last.IsNull)
            return;
        IEnumerable<Reply> entries = isClaim
            ? answer.Last.Elements[1].Elements : answer.Last.Elements[0].Elements[1].Elements;
        string[] ids = [.. entries.Select(entry => entry.Elements[0].AsString)];
        lock (_lock)
        {
            foreach (string id in ids)
            {
                if (isClaim)
                    _claimed.Add(id);
                else if (!_deliveredTo.TryAdd(id, client.Name))
                    Saw("delivered to two", $"{id} of {_stream} was delivered to {_deliveredTo[id]} and, without a claim, to {client.Name}");
            }
        }

        foreach (string id in ids.Where(_ => client.Random.Next(4) > 0))
            await AcknowledgeAsync(client, id);
    }

    private async Task AcknowledgeAsync(ChaosClient client, string id)
    {
        Answer answer = await AskAsync(client, true, "XACK", _stream, Group, id);
        lock (_lock)
        {
            if (answer.Fate == RequestOutcome.Unknown)
                _maybeDone.Add(id);
            if (answer.Fate == RequestOutcome.Done && answer.Text == ":1" && !_done.Add(id))
                Saw("done twice", $"{id} of {_stream} was acknowledged twice");
        }
    }

    private static int Compare(string left, string right) => Parse(left).CompareTo(Parse(right));

    private static (ulong Milliseconds, ulong Sequence) Parse(string id)
    {
        string[] parts = id.Split('-');
        return (ulong.Parse(parts[0], CultureInfo.InvariantCulture), ulong.Parse(parts[1],
            CultureInfo.InvariantCulture));
    }
}
