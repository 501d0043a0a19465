using System.Text;
using NUnit.Framework;
using Raft.Storage;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>A node gives up its damaged files only if its cluster is known to work without it.</summary>
internal sealed class DamageRecoveryTests
{
    private SimulatedCluster _cluster = null!;

    private SimulatedNode Damaged => _cluster[3];

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--raft.join-timeout 2000" });
        Damaged.Options = "--raft.id 0";
    }

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [TestCase(0, 3, 0, TestName = "ANodeWithAConfiguredId_KeepsItsFiles")]
    [TestCase(1, 0, 6, TestName = "ANodeThatItsLeaderNeeds_KeepsItsFilesAfterTheTimeout")]
    [TestCase(2, 0, 0, TestName = "ANodeThatFindsNoMember_KeepsItsFiles")]
    public void AStartWithADamagedSnapshot_Fails(int membersDown, int id, int seconds)
    {
        Damaged.Compact();
        Damaged.Damage.Flip(DamagedFile.Snapshot, place: Damaged.ReadSnapshot().Length - 1);
        Damaged.Options = $"--raft.id {id}";
        for (int down = 0; down < membersDown; down++)
            _cluster[2 - down].Crash();

        Damaged.Restart();
        (Task ended, TimeSpan began) = (Damaged.Server.Host.Ended, _cluster.Now);
        _cluster.RunUntil(() => ended.IsCompleted);

        Assert.That(ended.Exception!.InnerException, Is.TypeOf<SnapshotDamagedException>());
        Assert.That((_cluster.Now - began).TotalSeconds, Is.InRange(seconds, seconds + 0.5));
    }

    [Test]
    public void DamageToTheFieldThatNamesTheCluster_IsNotTakenForAForeignFile([Values] bool isInValue)
    {
        Damaged.Compact();
        byte[] clusterId = Encoding.ASCII.GetBytes(Damaged.Server.Host.Self.ClusterId);
        int value = Damaged.ReadSnapshot().AsSpan().IndexOf(clusterId);
        Damaged.Damage.Flip(DamagedFile.Snapshot, place: isInValue ? value : value - 2);
        Damaged.Options = "--raft.id 3";
        Damaged.Restart();
        Task ended = Damaged.Server.Host.Ended;
        _cluster.RunUntil(() => ended.IsCompleted);

        Assert.That(ended.Exception!.InnerException, Is.TypeOf<SnapshotDamagedException>());
    }

    [Test]
    public void ASnapshotThatIsDamagedDuringAFullSync_IsNotDelivered(
        [Values("PSYNC ? -1", "REPLCONF rdb-only 1\r\nSYNC")] string request, [Values("REDIS", "value")] string text)
    {
        Damaged.Compact();
        byte[] earlier = Damaged.ReadSnapshot();
        Damaged.Call("SET key value");
        _cluster.Stepped += _ =>
        {
            if (!Damaged.Damage.HasOccurred && Damaged.ReadSnapshot() is var file && !file.SequenceEqual(earlier))
                Damaged.Damage.Flip(DamagedFile.Snapshot, file.AsSpan().LastIndexOf(Encoding.ASCII.GetBytes(text)));
        };
        SimulatedClient replica = Damaged.Connect();
        replica.SendBytes(Encoding.ASCII.GetBytes($"{request}\r\n"));
        _cluster.RunUntil(() => replica.IsClosed);

        Assert.That(replica.Socket!.Peer.BytesSent, Is.LessThan(earlier.Length));
        Assert.That(Damaged.Warnings, Has.One.Contains("the snapshot for it is damaged"));
    }

    [TestCase("log", ExpectedResult = true)]
    [TestCase("snapshot", ExpectedResult = true)]
    [TestCase("foreign", ExpectedResult = false)]
    public bool OnlyDamage_LetsANodeRejoin(string failure) => Decide(failure switch
    {
        "log" => new LogDamagedException("log", 0, "it is torn"),
        "snapshot" => new SnapshotDamagedException("dump.rdb", "is torn"),
        _ => new ForeignFileException("dump.rdb", "one cluster", "another"),
    }).CanRejoin;

    [Test]
    public void OneLeader_MustLastForTwoElectionTimeouts([Values(0, 1.5)] double secondsToTransfer)
    {
        (bool canRejoin, TimeSpan taken) = Decide(new LogDamagedException("log", 0, "it is torn"), () =>
        {
            _cluster.RunFor(TimeSpan.FromSeconds(secondsToTransfer));
            if (secondsToTransfer > 0)
                _cluster[1].Post(() => _cluster[1].Server.Host.Replica.Step(server => server.TransferLeadership(2)));
        });

        Assert.That(canRejoin, Is.True);
        Assert.That(taken.TotalSeconds - secondsToTransfer, Is.InRange(2, 2.6));
    }

    /// <summary>Asks a running node, because a simulated process cannot replace its node by a new one.</summary>
    private (bool CanRejoin, TimeSpan Taken) Decide(Exception failure, Action? meanwhile = null)
    {
        Damaged.Restart();
        _cluster.RunFor(2000);
        TimeSpan began = _cluster.Now, timeout = _cluster.Settings.ElectionTimeout;
        Task<bool>? decision = null;
        Damaged.Post(() => decision = Damaged.Server.Host.Membership.CanRejoinAsync(failure, timeout));
        meanwhile?.Invoke();
        _cluster.RunUntil(() => decision is { IsCompleted: true });
        return (decision!.Result, _cluster.Now - began);
    }
}
