using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>The usual recipes keep their promises in a burst, from 50 connections or from one that pipelines.</summary>
[TestFixture(BurstTarget.Leader, 50, Category = LongInGateAttribute.Categories)]
[TestFixture(BurstTarget.Leader, 1, Category = LongInGateAttribute.Categories)]
[TestFixture(BurstTarget.Followers, 50)]
[TestFixture(BurstTarget.Followers, 1, Category = LongInGateAttribute.Categories)]
[TestFixture(BurstTarget.Redis, 50, Category = "Long")]
[TestFixture(BurstTarget.Redis, 1, Category = "Long")]
internal sealed class RecipeTests(BurstTarget target, int connections) : BurstFixture(target)
{
    private const int Calls = 200;
    private const int Limit = 10;

    // Lua's numbers hold the microseconds exactly, but would print them rounded.
    private const string Now =
        "local t = redis.call('TIME') local now = t[1] * 1000000 + t[2] local id = string.format('%.0f', now) ";

    private const string SlidingWindow = Now + """
        redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - 600000000)
        if redis.call('ZCARD', KEYS[1]) >= 10 then return 0 end
        redis.call('ZADD', KEYS[1], now, id)
        return 1
        """;

    private Connection[] _clients = [];

    [SetUp]
    public void ConnectAll() => _clients = [.. Enumerable.Range(0, connections).Select(_ => Connect())];

    [Test]
    public void AFixedWindow_AdmitsItsLimit_AndAgainInTheNextWindow()
    {
        for (int window = 0; window < 2; window++)
        {
            Reply[] replies =
                Burst(_ => [new("MULTI"), new("INCR", "k"), new("EXPIRE", "k", "600", "NX"), new("EXEC")]);
            Assert.That(replies.Count(reply => NumberOf(reply.Elements[0]) <= Limit), Is.EqualTo(Limit));
            Call("PEXPIRE", "k", "1");
            Pass(5);
        }
    }

    [Test]
    public void ASlidingWindow_AdmitsItsLimit() =>
        Assert.That(Burst(_ => [Script(SlidingWindow)]).Sum(NumberOf), Is.EqualTo(Limit));

    [Test]
    public void ASlidingWindowInAFunction_AdmitsItsLimit()
    {
        Call("FUNCTION", "LOAD",
            $"#!lua name=limits\nredis.register_function('admit', function(KEYS) {SlidingWindow} end)");

        Assert.That(Burst(_ => [new("FCALL", "admit", "1", "k")]).Sum(NumberOf), Is.EqualTo(Limit));
    }

    [Test]
    public void ATokenBucket_AdmitsItsCapacity_AndNeverSeesTimeGoBack()
    {
        const string take = Now + """
            local bucket = redis.call('HMGET', KEYS[1], 'tokens', 'at')
            local elapsed = now - (tonumber(bucket[2]) or now)
            assert(elapsed >= 0)
            local tokens = math.min(10, (tonumber(bucket[1]) or 10) + elapsed / 600000000)
            local taken = tokens >= 1 and 1 or 0
            redis.call('HSET', KEYS[1], 'tokens', tokens - taken, 'at', id)
            return taken
            """;

        Assert.That(Burst(_ => [Script(take)]).Sum(NumberOf), Is.EqualTo(Limit));
    }

    [Test]
    public void ASemaphore_HasAtMostItsPermits_AndEachReleaseFreesOne()
    {
        const string acquire = Now + """
            redis.call('ZADD', KEYS[1], now, id)
            if redis.call('ZRANK', KEYS[1], id) < 10 then return id end
            redis.call('ZREM', KEYS[1], id)
            """;
        string[] holders = TextsOf(Burst(_ => [Script(acquire)]));
        Assert.That(holders, Has.Length.EqualTo(Limit).And.Unique);

        Assert.That(NumberOf(Call(["ZREM", "k", .. holders[..3]])), Is.EqualTo(3));
        Assert.That(TextsOf(Burst(_ => [Script(acquire)])), Has.Length.EqualTo(3));
    }

    [Test]
    public void ALock_HasOneOwner_WhoAloneRenewsIt_UntilItExpires()
    {
        const string renew = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('PEXPIRE', KEYS[1], ARGV[2])";
        int owner = Acquire();
        Assert.That(IndexesOf(Burst(call => [Script(renew, $"{call}", "900000")])), Is.EqualTo(new[] { owner }));
        Assert.That(NumberOf(Call("PTTL", "k")), Is.GreaterThan(600_000));

        _ = Burst(call => [Script(renew, $"{call}", "1")]);
        Pass(5);
        Assert.That(IndexesOf(Burst(call => [Script(renew, $"{call}", "900000")])), Is.Empty);
        _ = Acquire();

        int Acquire() => IndexesOf(Burst(call => [new("SET", "k", $"{call}", "NX", "PX", "600000")])).Single();
    }

    [Test]
    public void ADelayedQueue_DeliversEachDueJobOnce_InTheOrderOfItsArrival()
    {
        const string schedule = Now + """
            local number = redis.call('INCR', 'jobs')
            return redis.call('ZADD', KEYS[1], now + (number % 2 == 0 and 1000 or 600000000), number)
            """;
        const string take = Now + """
            local job = redis.call('ZRANGEBYSCORE', KEYS[1], 0, now, 'LIMIT', 0, 1)[1]
            if job then redis.call('ZREM', KEYS[1], job) redis.call('RPUSH', 'done', job) end
            """;
        _ = Burst(_ => [Script(schedule)]);
        Pass(5);
        _ = Burst(_ => [Script(take)]);

        Assert.That(Call("LRANGE", "done", "0", "-1").Elements.Select(NumberOf),
            Is.EqualTo(Enumerable.Range(1, Calls / 2).Select(number => 2L * number)));
    }

    [Test]
    public void AReliableQueue_HandsOutEachJobOnce_AndKeepsItUntilItIsAcknowledged()
    {
        _ = Burst(call => [new("LPUSH", "k", $"{call}")]);
        string[] jobs = TextsOf(Burst(_ => [new("BLMOVE", "k", "running", "RIGHT", "LEFT", "0")]));
        Assert.That(jobs, Has.Length.EqualTo(Calls).And.Unique);

        Assert.That(Burst(call => [new("LREM", "running", "1", jobs[call])]).Select(NumberOf), Is.All.EqualTo(1));
        Assert.That(NumberOf(Call("EXISTS", "k", "running")), Is.Zero);
    }

    [Test]
    public void IdsFromTheClock_Increase()
    {
        _ = Burst(_ => [Script(Now + "redis.call('RPUSH', KEYS[1], id)")]);

        Assert.That(Call("LRANGE", "k", "0", "-1").Elements.Select(NumberOf).ToArray(),
            Has.Length.EqualTo(Calls).And.Unique.And.Ordered);
    }

    [Test]
    public void IdsThatCountWithinTheMillisecond_NeverUseItUp()
    {
        // The usual generator asks TIME again instead of failing, and would never end.
        const string next = Now + """
            local tick = string.format('%.0f', math.floor(now / 1000))
            local serial = redis.call('HINCRBY', KEYS[1], tick, 1)
            assert(serial <= 340)
            return tick .. '-' .. serial
            """;

        Assert.That(TextsOf(Burst(_ => [Script(next)], count: 1000)).Distinct().Count(), Is.EqualTo(1000));
    }

    [Test]
    public void SamplingByTheLastDigits_TakesItsShare_OfABurstAndOfSingleCalls()
    {
        Request sample = Script(Now + "redis.call('INCR', KEYS[1]) return t[2] % 100 < 25 and 1 or 0");
        long sampled = 0;
        for (int call = 0; call < 100; call++, Pass(1))
        {
            _clients[0].Send([sample]);
            sampled += NumberOf(_clients[0].Read()!);
        }

        Assert.That(sampled, Is.InRange(4, 50));
        Assert.That(Burst(_ => [sample]).Sum(NumberOf), Is.InRange(15, 90));
    }

    [Test]
    public void TheTimesOfTransactions_Increase_AndStandStillWithinEach()
    {
        Reply[] replies = Burst(_ =>
            [new("MULTI"), new("TIME"), new("INCR", "k"), Script(Now + "return t"), new("TIME"), new("EXEC")]);

        foreach (Reply[] parts in replies.Select(reply => reply.Elements))
            Assert.That(new[] { parts[2].Raw, parts[3].Raw }, Is.All.EqualTo(parts[0].Raw));

        Assert.That(replies.OrderBy(reply => NumberOf(reply.Elements[1])).Select(reply => reply.Elements[0].Elements)
            .Select(time => (NumberOf(time[0]) * 1_000_000) + NumberOf(time[1])).ToArray(), Is.Unique.And.Ordered);
    }

    [Test]
    public void Deduplication_LetsEachMessageThroughOnce()
    {
        Reply[] replies = Burst(call => [new("SET", $"seen:{call / 20}", "1", "NX", "EX", "600")]);

        Assert.That(IndexesOf(replies).Select(call => call / 20), Is.EqualTo(Enumerable.Range(0, Calls / 20)));
    }

    [Test]
    [LongInGate]
    public void AStreamGroup_DeliversEachEntryOnce_AndOnlyOneConsumerClaimsIt()
    {
        Call("XGROUP", "CREATE", "k", "g", "0", "MKSTREAM");
        string[] ids = TextsOf(Burst(call => [new("XADD", "k", "*", "n", $"{call}")]));
        Assert.That(ids, Is.Unique);

        Reply[] reads = Burst(call => [new("XREADGROUP", "GROUP", "g", $"c{call}", "COUNT", "1", "STREAMS", "k", ">")]);
        Assert.That(reads.Select(read => read.Elements[0].Elements[1].Elements[0].Elements[0].AsString),
            Is.EquivalentTo(ids));

        Call("XCLAIM", "k", "g", "dead", "0", ids[0], "IDLE", "900000");
        Reply[] claims = Burst(call => [new("XAUTOCLAIM", "k", "g", $"c{call}", "600000", "0", "JUSTID")]);
        Assert.That(claims.SelectMany(claim => TextsOf(claim.Elements[1].Elements)), Is.EqualTo(ids[..1]));
        Assert.That(Burst(call => [new("XACK", "k", "g", ids[call])]).Sum(NumberOf), Is.EqualTo(Calls));
    }

    private static Request Script(string source, params string[] arguments) =>
        new(["EVAL", source, "1", "k", .. arguments]);

    private static long NumberOf(Reply reply) => long.Parse(reply.AsString, CultureInfo.InvariantCulture);

    private static string[] TextsOf(Reply[] replies) =>
        [.. replies.Where(reply => !reply.IsNull).Select(reply => reply.AsString)];

    private static int[] IndexesOf(Reply[] replies) =>
        [.. Enumerable.Range(0, replies.Length).Where(call => !replies[call].IsNull)];

    private Reply Call(params string[] words) => _clients[0].Call(words);

    /// <summary>Sends all calls before it reads a reply, and returns the last reply of each call.</summary>
    private Reply[] Burst(Func<int, Request[]> requestsOf, int count = Calls)
    {
        Request[][] calls = [.. Enumerable.Range(0, count).Select(requestsOf)];
        foreach ((int number, Connection client) in _clients.Index())
            client.Send(calls.Where((_, call) => call % _clients.Length == number).SelectMany(requests => requests));

        Reply[] replies = new Reply[count];
        for (int call = 0; call < count; call++)
        {
            foreach (Request request in calls[call])
            {
                replies[call] = _clients[call % _clients.Length].Read()!;
                Assert.That(replies[call].Kind, Is.Not.EqualTo('-'), () => $"{request}: {replies[call]}");
            }
        }

        return replies;
    }
}
