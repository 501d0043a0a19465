using System.Globalization;
using System.Text;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Oracle.Families;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// The clients of a <see cref="ShardedRun"/> that use all types, transactions, scripts, tokens, expiry and blocking.
/// Whichever groups hold their slots meanwhile, they must see what a single engine without groups answers.
/// </summary>
/// <remarks>
/// Each key has one call at a time, so the expected reply is exact. A key whose value is no longer known, after an
/// unknown outcome or a restore, is replaced by one with a new name.
/// </remarks>
internal sealed class ShardedWorkload : IDisposable
{
    private const string LongTime = "8640000000";
    private const string CallingScript = "return redis.call(unpack(ARGV))";

    // Well within the retention of tokens, and beyond that of a reservation for a client that has left.
    private static readonly TimeSpan Recent = TimeSpan.FromMinutes(1);

    private readonly SimulatedCluster _cluster;
    private readonly ClusterClient _client;
    private readonly Random _random;
    private readonly string[] _tags;
    private readonly Action<string> _count;
    private readonly LocalExecutor _oracle = new() { Now = SimulatedTime.Start.ToUnixTimeMilliseconds() };
    private readonly Dictionary<(int Slot, string Role), Key> _current = [];
    private readonly List<Key> _keys = [];
    private readonly int[] _losses;
    private int _numbers;
    private int _runningClients;
    private bool _isEnding;

    /// <param name="cluster">The nodes of all groups.</param>
    /// <param name="tags">A hash tag for each slot. Slots are named by their place in this list.</param>
    /// <param name="hasSteadyClocks">Whether times to live can be checked.</param>
    /// <param name="count">Gets what has been checked.</param>
    public ShardedWorkload(SimulatedCluster cluster, string[] tags, bool hasSteadyClocks, Action<string> count)
    {
        (_cluster, _tags, _count, _losses) = (cluster, tags, count, new int[tags.Length]);
        _random = Swarm.RandomOf(cluster.Settings.Seed, (byte)'W');
        _client = new ClusterClient(cluster, _random);
        CommandFamily[] families = [StringFamily.Instance, ListFamily.Instance, HashFamily.Instance, SetFamily.Instance,
            SortedSetFamily.Instance, StreamFamily.Instance, GeoFamily.Instance, BitmapFamily.Instance];
        _random.Shuffle(families);
        foreach (CommandFamily family in families[..3])
        {
            SlotRequest[] pool = SlotRequest.Sample(family, _random.Next(4));
            List<Answered> answered = [];
            Repeat(next => UseFamily(family, pool, answered, next));
        }

        if (hasSteadyClocks)
            Repeat(UseExpiry);

        Repeat(PipelineTransactions);
        Repeat(Push);
        foreach (int slot in Enumerable.Range(0, tags.Length))
            Repeat(next => Pop(slot, next));
    }

    /// <summary>A slot that is moving. The clients use only this one, and hurry.</summary>
    public int? Focus { get; set; }

    private int AnySlot => Focus ?? _random.Next(_tags.Length);

    /// <summary>A slot has gone back to a snapshot, which has all that was acknowledged before some time.</summary>
    public void Lose(int slot, TimeSpan keptBefore)
    {
        _losses[slot]++;
        foreach (Key key in _keys.Where(key => key.Slot == slot && key.IsKnown))
        {
            key.IsKnown = key.Calls == 0 && key.WrittenAt < keptBefore;
            if (key.IsKnown)
                _count("keys kept by a restore");
        }
    }

    /// <summary>Lets time pass until all calls have ended.</summary>
    public void Stop()
    {
        _isEnding = true;
        _cluster.RunUntil(() => _runningClients == 0, TimeSpan.FromMinutes(2));
    }

    /// <summary>Checks all known keys in the group that has their slots in the end.</summary>
    public void Check(SimulatedShard group)
    {
        Redis.Server.Engine.Store.Keyspace keyspace = group.Leader!.Server.Context.Databases[0];
        foreach (Key key in _keys.Where(key => key.IsKnown && key.Expiry is null))
        {
            byte[] name = Encoding.Latin1.GetBytes(key.Name);
            if (key.Jobs is { } jobs)
            {
                CheckRemaining(key, jobs, group.TryCall($"LRANGE {key.Name} 0 -1")!);
            }
            else if ($"{RedisDigest.Of(keyspace, name)}" != $"{RedisDigest.Of(_oracle.Keyspace, name)}")
            {
                Fail("wrong value", $"{key.Name} ends as {group.Call($"{ReadAll(key.Name)}")}, and should be "
                    + SimulatedClient.Format(_oracle.Run(ReadAll(key.Name))));
            }
        }
    }

    public void Dispose() => _oracle.Dispose();

    private void Repeat(Action<Action> call)
    {
        _runningClients++;
        Next();

        // A pause is made of short waits, so that it ends when a move begins.
        void Next() => _cluster.Scheduler.After(TimeSpan.FromMilliseconds(1 + _random.Next(30)), null, () =>
        {
            if (_isEnding)
                _runningClients--;
            else if (Focus is not null || _random.Next(50) == 0)
                call(Next);
            else
                Next();
        });
    }

    private Key KeyOf(int slot, string role)
    {
        if (_current.GetValueOrDefault((slot, role)) is not { IsKnown: true } key)
            _keys.Add(_current[(slot, role)] = key = new Key(slot, $"{{{_tags[slot]}}}{++_numbers}"));

        return key;
    }

    private Request NewToken() => new("RAFT.ONCE", $"t{++_numbers}");

    private Request WithToken(Request request) => new([.. NewToken().Args, .. request.Args]);

    /// <summary>Every second token is released after its reply. The others stay for late retries.</summary>
    private static string? TokenToRelease(Request[] requests) =>
        Array.Find(requests, request => request.Name == "raft.once")?.Args[1] is { } token && token[^1] % 2 == 0
            ? Encoding.Latin1.GetString(token) : null;

    /// <summary>Makes a call, and releases its token unless an attempt may still be on its way.</summary>
    private void CallAndRelease(int slot, Request[] requests, bool isIdempotent, Action<CallResult> onDone) =>
        _client.Call(slot, requests, isIdempotent, result =>
        {
            if (result is { Reply: not null, HadDoubt: false } && TokenToRelease(requests) is { } token)
                _client.Call(slot, [new Request("RAFT.RELEASE", token)], isIdempotent: true, OnReleased);

            onDone(result);
        });

    private void OnReleased(CallResult result)
    {
        if (result.Reply is { Kind: '+' })
            _count("releases");
        else if (result.Reply is not null)
            Fail("wrong reply", $"RAFT.RELEASE gets {result.Reply}");
    }

    /// <summary>The callback runs only if there is a reply and all keys are still known.</summary>
    private void Call(Key[] keys, Request[] requests, bool writes, Action next, Action<Reply> onReply)
    {
        Array.ForEach(keys, key => key.Calls++);
        bool isIdempotent = !writes || requests.Any(request => request.Name == "raft.once");
        CallAndRelease(keys[0].Slot, requests, isIdempotent, result =>
        {
            bool isKnown = keys.All(key => key.IsKnown) && !Exemptions.UnknownOutcome(result);
            foreach (Key key in keys)
            {
                key.Calls--;
                if (writes)
                    (key.IsKnown, key.WrittenAt) = (isKnown, _cluster.Now);
            }

            if (isKnown && result.Reply is { } reply)
                onReply(reply);

            next();
        });
    }

    private void UseFamily(CommandFamily family, SlotRequest[] pool, List<Answered> answered, Action next)
    {
        int slot = AnySlot;
        answered.RemoveAll(one => one.Losses != _losses[one.Slot] || _cluster.Now - one.At > Recent);
        if (_random.Next(5) == 0 && answered.FindAll(one => one.Slot == slot) is [_, ..] earlier)
        {
            Retry(earlier[_random.Next(earlier.Count)], next);
            return;
        }

        List<Key> keys = [];
        bool writes = false;
        Request[] commands = [.. Enumerable.Range(0, _random.Next(6) == 0 ? 3 : 1).Select(_ => Draw())];
        Request[] plain = commands is [var only] && _random.Next(6) == 0
            ? [new([.. new Request(["EVAL", CallingScript, $"{keys.Count}", .. keys.Select(key => key.Name)]).Args,
                .. only.Args])]
            : commands;
        bool hasToken = writes && _random.Next(4) > 0;
        Request[] requests = plain.Length == 1 ? [hasToken ? WithToken(plain[0]) : plain[0]]
            : [new("MULTI"), .. hasToken ? plain.Prepend(NewToken()) : plain, new("EXEC")];
        (int losses, TimeSpan began) = (_losses[slot], _cluster.Now);
        Call([.. keys], requests, writes, next, reply =>
        {
            Reply[] replies = plain.Length == 1 ? [reply] : [.. reply.Elements.TakeLast(plain.Length)];
            for (int i = 0; i < plain.Length; i++)
            {
                Reply expected = _oracle.Run(plain[i]);
                if (i >= replies.Length || !(replies[i].Raw.AsSpan().SequenceEqual(expected.Raw)
                    || family.Rules.GetValueOrDefault(commands[i].Name)?.Accepts(replies[i], expected) == true))
                {
                    Fail("wrong reply", $"{plain[i]} gets {reply} instead of {expected}");
                }
            }

            _count("replies");
            if (hasToken && TokenToRelease(requests) is null)
                answered.Add(new Answered([.. keys], requests, reply, losses, began));
        });

        Request Draw()
        {
            string name = $"{(char)('a' + _random.Next(8))}";
            SlotRequest drawn = _random.Next(12) switch
            {
                0 => SlotRequest.Of(new Request("PEXPIRE", name, LongTime))!,
                < 3 => SlotRequest.Of(ReadAll(name, KeyOf(slot, family.Name + name).Name))!,
                _ => pool[_random.Next(pool.Length)],
            };
            writes |= drawn.Writes;
            byte[][] args = [.. drawn.Request.Args];
            foreach (int position in drawn.Keys)
            {
                keys.Add(KeyOf(slot, family.Name + Encoding.Latin1.GetString(args[position])));
                args[position] = Encoding.Latin1.GetBytes(keys[^1].Name);
            }

            return new Request(args);
        }
    }

    /// <summary>A late retry gets the first reply. If it takes effect again, later calls see that.</summary>
    private void Retry(Answered first, Action next) => _client.Call(first.Slot, first.Requests, true, result =>
    {
        // An attempt that is still on its way could also take effect after a later restore.
        if (first.Losses != _losses[first.Slot] || result.HadDoubt)
        {
            Array.ForEach(first.Keys, key => key.IsKnown = false);
        }
        else if (result.Reply is { } reply)
        {
            _count("retries");
            if (!reply.Raw.AsSpan().SequenceEqual(first.Reply.Raw))
                Fail("wrong retry", $"{string.Join("; ", first.Requests)} gets {reply} after {first.Reply}");
        }

        next();
    });

    private Request ReadAll(string name, string? known = null) => _oracle.Run("TYPE", known ?? name).AsString switch
    {
        "list" => new("LRANGE", name, "0", "-1"),
        "hash" => new("HGETALL", name),
        "set" => new("SMEMBERS", name),
        "zset" => new("ZRANGE", name, "0", "-1", "WITHSCORES"),
        "stream" => new("XRANGE", name, "-", "+"),
        _ => new("GET", name),
    };

    /// <summary>Keys and fields keep their time to live, although the clocks of the groups differ.</summary>
    private void UseExpiry(Action next)
    {
        bool isField = _random.Next(2) == 0;
        Key key = KeyOf(AnySlot, isField ? "expiring field" : "expiring key");
        TimeSpan sent = _cluster.Now;
        if (key.Expiry is not var (earliest, latest)
            || (sent > latest + Exemptions.ExpirySlack && _random.Next(2) == 0))
        {
            TimeSpan life = TimeSpan.FromMilliseconds(_random.Next(200, 15_000));
            string time = $"{life.TotalMilliseconds:0}";
            key.Expiry ??= default((TimeSpan, TimeSpan));
            Request set = isField
                ? new("HSETEX", key.Name, "PX", time, "FIELDS", "1", "f", "v") : new("SET", key.Name, "v", "PX", time);
            Call([key], [WithToken(set)], writes: true, next,
                _ => key.Expiry = (sent + life, _cluster.Now + life));
            return;
        }

        Request read = isField ? new("HPTTL", key.Name, "FIELDS", "1", "f") : new("PTTL", key.Name);
        Call([key], [read], writes: false, next, reply =>
        {
            long left = long.Parse((isField ? reply.Elements[0] : reply).AsString, CultureInfo.InvariantCulture);
            TimeSpan time = TimeSpan.FromMilliseconds(left);
            TimeSpan early = earliest - _cluster.Now - time, late = left == -2 ? TimeSpan.Zero : sent + time - latest;
            TimeSpan error = early > late ? early : late;
            if (left is < 0 and not -2 || (error > TimeSpan.Zero && !Exemptions.ExpiryAfterMove(error)))
                Fail("wrong expiry", $"{read} gets {left}, and the key expires between {earliest} and {latest}");

            _count("times to live");
        });
    }

    private void PipelineTransactions(Action next)
    {
        int slot = AnySlot;
        int losses = _losses[slot];
        TransactionPipeline pipeline = new($"{{{_tags[slot]}}}{++_numbers}");
        _client.Send(_cluster.Nodes[_random.Next(_cluster.Nodes.Count)], pipeline.Requests, replies =>
        {
            if (losses == _losses[slot] && pipeline.FindViolation(replies) is { } violation)
                Fail("order of transactions", violation);

            if (replies.Exists(reply => reply.Kind == '*'))
                _count("pipelines");

            next();
        });
    }

    private void Push(Action next)
    {
        Key key = KeyOf(AnySlot, "jobs");
        JobQueue jobs = key.Jobs ??= new JobQueue();
        string job = $"j{++_numbers}";
        jobs.Offered.Add(job);
        key.WrittenAt = TimeSpan.MaxValue; // no restore keeps a queue, which has a consumer at all times
        CallAndRelease(key.Slot, [WithToken(new Request("RPUSH", key.Name, job))], isIdempotent: true, result =>
        {
            if (result.Reply is { Kind: not ':' })
                Fail("wrong reply", $"RPUSH {key.Name} gets {result.Reply}");
            else if (result.Reply is not null && jobs.Offered.Contains(job))
                jobs.Owed.Add(job);
            else if (result is { Reply: null, HadDoubt: false } && !jobs.Offered.Remove(job) && key.IsKnown)
                Fail("job", $"{job} was delivered from {key.Name}, although its push was refused");

            next();
        });
    }

    private void Pop(int slot, Action next)
    {
        Key key = KeyOf(slot, "jobs");
        JobQueue jobs = key.Jobs ??= new JobQueue();
        key.WrittenAt = TimeSpan.MaxValue;
        bool hasToken = _random.Next(2) == 0;
        bool isJobDue = jobs.Owed.Count > jobs.InTransit && _cluster.Now > jobs.DoubtfulUntil;
        Request pop = new("BLPOP", key.Name, "2");
        CallAndRelease(slot, [hasToken ? WithToken(pop) : pop], hasToken, result =>
        {
            jobs.DoubtfulUntil = result.HadDoubt ? _cluster.Now + Recent : jobs.DoubtfulUntil;
            if (result.Reply is null)
            {
                jobs.InTransit += Exemptions.UnknownOutcome(result) ? 1 : 0;
            }
            else if (key.IsKnown && result.Reply.Elements is [_, var job])
            {
                _count("jobs");
                Take(key, jobs, job.AsString);
            }
            else if (key.IsKnown && (!result.Reply.IsNull || (isJobDue && !result.HadDoubt)))
            {
                Fail("job", $"{pop} gets {result.Reply} while it owes {string.Join(' ', jobs.Owed)}");
            }

            next();
        });
    }

    private void Take(Key key, JobQueue jobs, string job)
    {
        jobs.Owed.Remove(job);
        if (!jobs.Offered.Remove(job))
            Fail("job", $"{job} of {key.Name} exists twice, or its push was refused");
    }

    private void CheckRemaining(Key key, JobQueue jobs, Reply remaining)
    {
        Array.ForEach(remaining.Elements, job => Take(key, jobs, job.AsString));
        if (jobs.Owed.Count > jobs.InTransit)
            Fail("job", $"{key.Name} has lost {string.Join(' ', jobs.Owed)}, with {jobs.InTransit} pops in doubt");
    }

    private void Fail(string rule, string detail) => _cluster.Scheduler.Fail(new SimulationException(rule, detail));

    /// <summary>A call with a token, and how often its slot had been restored when it began.</summary>
    private sealed record Answered(Key[] Keys, Request[] Requests, Reply Reply, int Losses, TimeSpan At)
    {
        public int Slot => Keys[0].Slot;
    }

    private sealed class Key(int slot, string name)
    {
        public int Slot => slot;

        public string Name => name;

        public bool IsKnown { get; set; } = true;

        /// <summary>The calls in flight.</summary>
        public int Calls { get; set; }

        public TimeSpan WrittenAt { get; set; }

        /// <summary>For a key of <see cref="UseExpiry"/>: the earliest and latest end of its life.</summary>
        public (TimeSpan Earliest, TimeSpan Latest)? Expiry { get; set; }

        public JobQueue? Jobs { get; set; }
    }

    private sealed class JobQueue
    {
        /// <summary>The jobs that may be in the queue.</summary>
        public HashSet<string> Offered { get; } = [];

        /// <summary>Those whose push was acknowledged.</summary>
        public HashSet<string> Owed { get; } = [];

        /// <summary>The pops with an unknown outcome, each of which may have taken a job.</summary>
        public int InTransit { get; set; }

        /// <summary>Until then, a job may be reserved for an abandoned attempt.</summary>
        public TimeSpan DoubtfulUntil { get; set; }
    }
}
