using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Blocking;

/// <summary>A node that gets the entry of a pop inside a snapshot still sends its client the elements.</summary>
internal sealed class PopInSnapshotTests
{
    // The outages here outlast this once.
    private const string OneTimeout = "--raft.proxy-response-timeout 6000";

    // Milliseconds after which a request has reached its node, and so precedes those of other connections.
    private const int Arrival = 2;

    // In each line, # stands for its number.
    private static readonly (string Fill, string Take)[] Jobs =
    [
        ("RPUSH k# a b c", "LPOP k#; LPOP k# 2"),
        ("RPUSH k# a b", "BRPOP k# 1"),
        ("RPUSH k# a b c", "LMPOP 1 k# RIGHT COUNT 2"),
        ("SADD k# 1 2", "SPOP k# 2"),
        ("ZADD k# 1.5 a 2 b", "ZPOPMAX k# 2"),
        ("ZADD k# 1 a", "BZPOPMIN k# 0"),
        ("SET k# a", "GETDEL k#"),
        ("SET k# a", "SET k# b GET"),
        ("HSET k# f a", "HGETDEL k# FIELDS 2 f g"),
        ("XGROUP CREATE k# g 0 MKSTREAM; XADD k# 1 f a", "XREADGROUP GROUP g c NOACK STREAMS k# >"),
        ("RPUSH k# a", "EVAL \"return {redis.call('lpop', KEYS[1]), false}\" 1 k#"),
        ("ZADD k# 1 a", "MULTI; INCR n#; ZPOPMIN k#; EXEC"),
    ];

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void ANodeThatGetsItsPopsInASnapshot_SendsTheirReplies([Values(1, 2)] int node, [Values(2, 3)] int protocol)
    {
        // On a slow link appends are pipelined, so all pops leave the leader although it gets no acknowledgement.
        _cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = OneTimeout, LinkDelay = TimeSpan.FromMilliseconds(10) });
        SimulatedClient[] workers = [.. Jobs.Select(_ => _cluster[node].Connect())];
        string[] expected = new string[Jobs.Length];
        foreach ((int i, SimulatedClient worker) in workers.Index())
        {
            worker.Pipeline([$"HELLO {protocol}", .. Lines(Jobs[i].Fill, i)]);
            expected[i] = Exchange(worker, i, () => worker.Send(Lines(Jobs[i].Take, i)));
            worker.Pipeline(["FLUSHALL"]);
        }

        _cluster[1].Connect().Pipeline([.. Jobs.SelectMany((job, i) => Lines(job.Fill, i))]);
        MissEntries(node, () =>
        {
            foreach ((int i, SimulatedClient worker) in workers.Index())
                worker.Send(Lines(Jobs[i].Take, i));
        });

        Assert.That(workers.Select((worker, i) => Exchange(worker, i, () => { })), Is.EqualTo(expected));

        string Exchange(SimulatedClient worker, int i, Action send)
        {
            send();
            return string.Concat(Lines(Jobs[i].Take, i).Select(_ => Convert.ToHexString(worker.ReadReply().Raw)));
        }
    }

    [Test]
    public void WhatMustGetNoError_IsClosedIfASnapshotLacksItsReply_UnlessAPopFollows(
        [Values(1, 2)] int node, [Values] bool followsScript)
    {
        const string locks = "SET lock 1 PX 500 NX";
        (string Sent, string Received)[] cases =
        [
            ("MULTI; INCR n; EXEC", "OK QUEUED closed"), (locks, "closed"), ("INCR n", "-TIMEOUT"),
            ("GETDEL large", "closed"), ($"{locks}; LPOP jobs", "-TIMEOUT a"), ($"GETDEL job; {locks}", "b closed"),
        ];
        _cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Options = "--raft.proxy-response-timeout 20000",
            LinkDelay = TimeSpan.FromMilliseconds(10),
        });
        _cluster[1].Connect().Pipeline("RPUSH jobs a", "SET job b", $"SETRANGE large {PopReplyStore.KeptBytes} v");
        SimulatedClient[] clients = [.. cases.Select(_ => _cluster[node].Connect())];
        _cluster.RunFor(200);
        if (followsScript)
        {
            _cluster[node].Connect().Send("EVAL \"redis.call('set', 'x', 1) redis.call('info', 'keyspace')\" 0");
            _cluster.RunFor(Arrival);
            SendAll();
            _cluster.RunUntil(() => _cluster[node].Server.Context.Databases[0].Count == 4); // the script has begun
        }

        MissEntries(node, followsScript ? () => { } : SendAll);
        _cluster.RunFor(500);

        Assert.That(clients.Select(Describe), Is.EqualTo(cases.Select(one => one.Received)));

        void SendAll()
        {
            foreach ((int i, SimulatedClient client) in clients.Index())
                client.Send(Lines(cases[i].Sent, i));
        }

        static string Describe(SimulatedClient client) => string.Join(' ', Enumerable.Range(0, client.Available)
            .Select(_ => client.Read().Split(' ')[0]).Concat(client.IsClosed ? ["closed"] : []));
    }

    [Test]
    public void ANodeThatGetsItsClaimInASnapshot_SendsTheElement()
    {
        Start();
        SimulatedClient worker = WakeWorker(2);
        MissEntries(2, () => { });

        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void AScriptThatIsAbandonedForASnapshot_AndThePopsBehindIt_GetTheirElements(
        [Values(1, 2)] int node, [Values] bool isInTransaction)
    {
        const string script =
            "EVAL \"local job = redis.call('lpop', KEYS[1]) redis.call('info', 'keyspace') return job\" 1 jobs";
        _cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Options = OneTimeout,
            LinkDelay = TimeSpan.FromMilliseconds(10),
        });
        _cluster[1].Connect().Pipeline("RPUSH jobs a", "RPUSH other b c");
        SimulatedClient caller = _cluster[node].Connect(), worker = _cluster[node].Connect();
        if (isInTransaction)
            caller.Pipeline("MULTI", script);

        _cluster.RunFor(200);
        caller.Send(isInTransaction ? "EXEC" : script);
        _cluster.RunFor(Arrival);
        worker.Send("LPOP other", "INCR n", "RPOP other");
        _cluster.RunUntil(() => _cluster[node].Server.Context.Databases[0].Count == 1); // the script has popped
        MissEntries(node, () => { });

        Assert.That(caller.Read(), Is.EqualTo(isInTransaction ? "[a]" : "a"));
        Assert.That(worker.Read(), Is.EqualTo("b"));
        Assert.That(worker.Read(), Does.StartWith("-TIMEOUT"));
        Assert.That(worker.Read(), Is.EqualTo("c"));
    }

    [Test]
    public void ASubscriberThatGetsItsPopInASnapshot_IsDisconnectedAfterTheReply()
    {
        Start();
        SimulatedClient worker = _cluster[2].Connect();
        worker.Pipeline("HELLO 3", "RPUSH jobs a", "SUBSCRIBE news");
        MissEntries(2, () => worker.Send("LPOP jobs", "WAIT 9 0"));

        Assert.That(worker.Read(), Is.EqualTo("a"));
        _cluster.RunUntil(() => worker.IsClosed, TimeSpan.FromSeconds(1));
    }

    [Test]
    public void ACachingClientThatGetsItsScriptsInASnapshot_IsDisconnectedAfterTheirReplies()
    {
        const string script = "EVAL \"return redis.call('lpop', KEYS[1])\" 1 jobs";
        Start();
        SimulatedClient worker = _cluster[2].Connect();
        worker.Pipeline("HELLO 3", "RPUSH jobs a b", "CLIENT TRACKING ON");
        MissEntries(2, () => worker.Send(script, script));
        _cluster.RunUntil(() => worker.IsClosed, TimeSpan.FromSeconds(1));

        string[] received = [.. Enumerable.Range(0, worker.Available).Select(_ => worker.Read())];
        Assert.That(received.Where(one => !one.Contains("invalidate", StringComparison.Ordinal)),
            Is.EqualTo(["a", "b"]));
    }

    [Test]
    public void ASubscriptionThatASnapshotCoversWithItsMessage_EndsItsConnection()
    {
        _cluster = SimulatedCluster.Start();
        SimulatedClient subscriber = _cluster[2].Connect(), publisher = _cluster[2].Connect();
        MissEntries(2, () =>
        {
            subscriber.Send("SUBSCRIBE news");
            _cluster.RunFor(1);
            publisher.Send("PUBLISH news m");
        });
        _cluster.RunFor(1000);

        Assert.That((subscriber.IsClosed, subscriber.Available), Is.EqualTo((true, 0)));
    }

    [Test]
    public void ASubscribersPopThatWaitsForASnapshot_DoesNotRunAfterItsDisconnection()
    {
        Start();
        SimulatedClient worker = _cluster[2].Connect(), other = _cluster[2].Connect();
        worker.Pipeline("HELLO 3", "RPUSH jobs a", "SUBSCRIBE news");
        other.Call("BLPOP idle 0.01"); // a worker's subscriber stays through an outage
        _cluster[2].StallSnapshotLoading();
        MissEntries(2, () => { });
        worker.Send("LPOP jobs");
        _cluster.RunFor(100);
        Assert.That(worker.IsClosed, Is.False);

        _cluster[2].StallSnapshotLoading(false);
        _cluster.RunFor(1000);

        Assert.That((worker.IsClosed, worker.Available), Is.EqualTo((true, 0)));
        Assert.That(_cluster.Leader.Call("LRANGE jobs 0 -1"), Is.EqualTo("[a]"));
    }

    /// <summary>The snapshot would lack the replies of a leader's pops after the answer.</summary>
    [Test]
    public void AnAnswerThatHasArrived_IsUsedBeforeASnapshot_ButNotAtAStop([Values] bool isStopping)
    {
        Start();
        ScriptAnswers answers = _cluster[2].Server.Host.ApplyLoop.ScriptAnswers;
        answers.OnCommitted(new LogEntry(
            default, EntryType.Application, 0, ScriptAnswerPayload.Build(100, 1, ScriptVerdict.Continue, [])));

        answers.Abandon(isStopping);

        Assert.That(answers.Await(100, 1, []).Verdict,
            Is.EqualTo(isStopping ? ScriptVerdict.Abandoned : ScriptVerdict.Continue));
        Assert.That(answers.Await(100, 2, []).Verdict, Is.EqualTo(ScriptVerdict.Abandoned));
    }

    [Test]
    public void ThePopsOfALeadersClients_AreNotKept()
    {
        Start();
        _cluster[1].Connect().Pipeline("RPUSH k a b", "LPOP k", "EVAL \"return redis.call('lpop', 'k')\" 0");
        _cluster.Converge();

        Assert.That(SavedBytes(node: 2), Is.Zero);
    }

    [Test]
    public void RepliesInSnapshots_AreBounded_AndExpire()
    {
        Start();
        _cluster[1].Call("SETRANGE big 99999 v");
        SimulatedClient worker = _cluster[2].Connect();
        for (int i = 0; i < 30; i++)
            worker.Pipeline("COPY big job", "GETDEL job");

        Assert.That(SavedBytes(), Is.InRange(PopReplyStore.KeptBytes, (2 * PopReplyStore.KeptBytes) + 100));
        _cluster[1].Server.Context.Databases.Now += 3_700_000;
        Assert.That(SavedBytes(), Is.Zero);
    }

    [Test]
    public void RepliesOnBothSidesOfAChangeOfGenerations_AreFoundInASnapshot()
    {
        Start();
        PopReplyStore saved = new(), loaded = new();
        PopRecordId[] ids = [.. Enumerable.Range(1, 3).Select(number => new PopRecordId(7, number, 0, 2))];
        foreach (PopRecordId id in ids)
            saved.Add(id, new byte[(PopReplyStore.KeptBytes / 2) + id.Number], now: 0);

        RdbExtras extras = [];
        saved.Save(extras, now: 0);
        loaded.Restore(extras);

        Assert.That(ids.Select(id => loaded.Find(id).Length % 8), Is.EqualTo([0, 2, 3]));
    }

    private static string[] Lines(string text, int i) =>
        text.Replace("#", $"{i}", StringComparison.Ordinal).Split("; ");

    private void Start() =>
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = OneTimeout });

    private int SavedBytes(int node = 1)
    {
        RdbExtras extras = [];
        PopReplies.Of(_cluster[node].Server.Context).Save(extras);
        return extras.Sum(field => field.Value.Length);
    }

    /// <summary>Returns a worker whose node has just proposed to claim an element.</summary>
    private SimulatedClient WakeWorker(int node)
    {
        SimulatedClient worker = _cluster[node].Connect();
        worker.Send("BRPOP jobs 0");
        _cluster.RunFor(50);
        _cluster[1].Connect().Send("LPUSH jobs a");
        _cluster.RunUntil(() => _cluster[node].Server.Host.ApplyLoop.Blocked.Reconciler.IsClaiming);
        return worker;
    }

    /// <summary>The others commit what a node proposes now, and it hears of that only through a snapshot.</summary>
    private void MissEntries(int node, Action propose)
    {
        SimulatedNode[] others = [.. _cluster.Nodes.Where(one => one.Id != node)];
        Array.ForEach(others, other => _cluster.Network.Cut(other.Id, node));
        propose();
        _cluster.RunFor(100);
        _cluster.Network.Partition(node);
        _cluster.RunFor(5000);
        _cluster.Leader.Call("SET later 1");
        Array.ForEach(others, other => other.Compact());
        Array.ForEach(others, other => _cluster.Network.Reset(other.Id, node)); // drops the entries under way
        _cluster.RunFor(3000);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => _cluster[node].Server.Host.Snapshots.ReceivedCount > 0);
    }
}
