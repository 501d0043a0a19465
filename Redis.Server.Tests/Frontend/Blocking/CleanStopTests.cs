using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Blocking;

/// <summary>A planned stop of a node loses no job of its workers.</summary>
internal sealed class CleanStopTests
{
    private const string Blocking = "BRPOP jobs 0", Polling = "RPOP jobs";

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    [LongInGate(DefaultCases = 5)]
    public void ANodeThatGoesAway_LosesNoJob(
        [Values(Blocking, Polling)] string pop, [Values(1, 2)] int node,
        [Values("signal", "SHUTDOWN", "removal")] string cause)
    {
        _cluster = SimulatedCluster.Start();
        AssertNoJobIsLost(pop, workersAt: node, stopping: [node], cause switch
        {
            "signal" => _cluster[node].Stop,
            "removal" => () => _cluster[1].Connect().Send($"RAFT.NODE REMOVE {node}"),
            _ => () => _cluster[node].Connect().Send(cause),
        });
    }

    [Test]
    public void TheOthers_TakeWritesWithoutWaitingForATimeout([Values(1, 2)] int node, [Values] bool isUpgrading)
    {
        _cluster = new SimulatedCluster(new ClusterSettings());
        _cluster.VersionLimit = isUpgrading ? GroupVersion.Newest - 1 : GroupVersion.Newest;
        _cluster.Form();
        SimulatedClient writer = _cluster[3].Connect();
        _cluster[node].Stop();

        for (int count = 1, afterStop = 0; afterStop < 20; count++, afterStop += _cluster[node].IsUp ? 0 : 1)
        {
            TimeSpan sent = _cluster.Now;
            Assert.That(writer.Call("INCR n"), Is.EqualTo($"{count}"));
            Assert.That(_cluster.Now - sent, Is.LessThan(_cluster.Settings.ElectionTimeout / 2));
        }
    }

    [Test]
    public void StoppingAllNodesAtOnce_LosesNoJob([Values(Blocking, Polling)] string pop, [Values(1, 2)] int node)
    {
        _cluster = SimulatedCluster.Start();
        AssertNoJobIsLost(pop, node, stopping: [1, 2, 3], () => _cluster.Nodes.ToList().ForEach(one => one.Stop()));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void EitherEndOfARelay_LosesNoJob([Values(Blocking, Polling)] string pop, [Values(1, 5)] int node)
    {
        SimulatedShards shards = new(new ClusterSettings(), "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
        AssertNoJobIsLost(pop, workersAt: 5, stopping: [node], _cluster[node].Stop);
    }

    [Test]
    public void ABlockedClient_SeesOnlyTheEndOfItsConnection([Values] bool hasMajority)
    {
        _cluster = SimulatedCluster.Start();
        SimulatedClient worker = _cluster[2].Connect();
        worker.Send(Blocking, "NOSUCH", "PING");
        _cluster.RunFor(20);
        if (!hasMajority)
        {
            _cluster[1].Crash();
            _cluster[3].Crash();
        }

        _cluster[2].Stop();
        _cluster.RunUntil(() => worker.IsClosed && !_cluster[2].IsUp, TimeSpan.FromMilliseconds(200));
        Assert.That(worker.Available, Is.Zero);
    }

    [Test]
    public void AClientThatReadsSlowly_GetsItsReplies_UntilTheTimeout([Values] bool resumes)
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--shutdown-timeout 3" });
        SimulatedClient slow = _cluster[1].Connect();
        slow.Pipeline("SETRANGE big 900000 v", "RPUSH jobs a");
        slow.PauseReading();
        slow.Send("GET big", "GET big", Polling);
        _cluster.RunFor(20);
        _cluster[1].Stop();
        _cluster.RunFor(2000);
        Assert.That(_cluster[1] is { IsUp: true, IsLeader: false });

        slow.PauseReading(!resumes);
        _cluster.RunUntil(() => !_cluster[1].IsUp, TimeSpan.FromMilliseconds(1200));
        if (resumes)
            Assert.That(new[] { slow.Read(), slow.Read(), slow.Read() }[2], Is.EqualTo("a"));
        else
            Assert.That(_cluster[1].Warnings, Has.Some.Contains("shutdown-timeout"));
    }

    [Test]
    public void ARequestAfterRaftHasStopped_IsNotToldThatThereIsNoCluster([Values("GET k", "SET k v")] string request)
    {
        _cluster = SimulatedCluster.Start();
        _cluster[1].Post(_cluster[1].Server.Host.Consensus.Stop);
        _cluster.RunFor(1);
        Assert.That(_cluster[1].Call(request), Does.StartWith("-CLUSTERDOWN"));
    }

    private void AssertNoJobIsLost(string pop, int workersAt, int[] stopping, Action stop)
    {
        List<string> received = [], acknowledged = [];
        SimulatedClient[] workers = [.. Enumerable.Range(0, 8).Select(_ => _cluster[workersAt].Connect())];
        bool isWorking = true;
        foreach (SimulatedClient worker in workers)
        {
            worker.Received = reply =>
            {
                if (!reply.IsNull || pop == Blocking)
                    received.Add(SimulatedClient.Format(reply.Elements is [_, var job] ? job : reply));

                if (isWorking)
                    worker.Send(pop);
            };
            worker.Send(pop);
        }

        SimulatedClient producer = _cluster[3].Connect();
        producer.Received = _ => acknowledged.Add($"job{acknowledged.Count}");
        for (int job = 0; job < 100; job++)
        {
            if (job == 30)
                stop();

            producer.Send($"LPUSH jobs job{job}");
            _cluster.RunFor(1);
        }

        isWorking = false;
        _cluster.RunUntil(() => stopping.All(node => !_cluster[node].IsUp), TimeSpan.FromSeconds(3));
        _cluster.RunFor(10);
        Array.ForEach(stopping, node => _cluster[node].Start());
        _cluster.RunFor(4000);
        SimulatedClient reader = _cluster[3].Connect();
        reader.Send("LRANGE jobs 0 -1");
        Assert.That(received, Is.Not.Empty);
        Assert.That(
            received.Concat(reader.ReadReply().Elements.Select(job => job.AsString)), Is.EquivalentTo(acknowledged));
    }
}
