using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>A node in place of one Redis starts from a shortened log, but not without one.</summary>
internal sealed class SoleMemberStartTests : FreshSimulation
{
    private const string Standalone = "--raft.standalone yes";
    private const string Evidence = "according to 'raft.meta'";
    private const string Warning = "Acknowledged writes may be missing";

    private static readonly string Padding = new('x', 10_000); // half a segment and more

    private Dictionary<string, byte[]> _older = [];

    private SimulatedNode Node => Cluster[1];

    [TestCase("older log", "1")]
    [TestCase("older log and metadata", "1")]
    [TestCase("older metadata", "3")]
    [TestCase("no last segment", "2")]
    [TestCase("empty last segment", "2")]
    [TestCase("cut last segment", "2")]
    public void ALoss_IsWarnedOfOnce_AndTheNodeGoesOn(string fault, string value)
    {
        Prepare();
        Inflict(fault);
        Node.Arguments = ["--raft.bootstrap", ""];

        Start(Standalone);

        Assert.That(Node.Call("GET a"), Is.EqualTo(value));
        Assert.That(Node.Call("INCRBY b 5"), Is.EqualTo("5"));
        Node.Crash(CrashKind.Lost);
        Start("");
        Assert.That(Node.Warnings, Has.One.Contains(Warning));
        Cluster.AddNode();
        Cluster.AddNode();
        Cluster.Options = "--raft.bootstrap 10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379";
        Cluster.Form();
        Assert.That(Cluster[3].Call("MGET a b"), Is.EqualTo($"[{value}, 5]"));
    }

    [Test]
    public void ASnapshotThatIsNewerThanTheLog_IsUsed()
    {
        Prepare(beforeStop: () => Node.Compact());
        Inflict("older log");

        Start(Standalone);

        Assert.That(Node.Call("GET a"), Is.EqualTo("3"));
    }

    [TestCase("10.0.0.1:6379")]
    [TestCase($"{SimulatedNameServers.AllNodes}:6379/1")]
    public void ABootstrapOfThisNodeAlone_ShowsNoOtherMember(string seeds)
    {
        Prepare();
        Inflict("older log");

        Start($"{Standalone} --raft.bootstrap {seeds}");

        Assert.That(Node.Call("GET a"), Is.EqualTo("1"));
    }

    [TestCase("older log", "", Evidence)]
    [TestCase("older log", "--raft.standalone member", Evidence)]
    [TestCase("older log", $"{Standalone} --raft.bootstrap 10.0.0.2:6379", Evidence)]
    [TestCase("older log", $"{Standalone} --raft.bootstrap {SimulatedNameServers.AllNodes}:6379/3", Evidence)]
    [TestCase("older log", $"{Standalone} --dbfilename typo.rdb", "dbfilename dump.rdb")]
    [TestCase("older log", $"{Standalone} --raft.log-filename typo", "raft.log-filename redisraft.db")]
    [TestCase("cut middle segment", Standalone, "is damaged")]
    [TestCase("empty middle segment", Standalone, "is damaged")]
    [TestCase("no log", Standalone, "accept the loss with: redis-raft-server recover --dir")]
    [TestCase("empty log", Standalone, "does not start")]
    [TestCase("no log or snapshot", Standalone, "is missing")]
    public void AnyOtherCase_IsRefused(string fault, string options, string text)
    {
        Prepare();
        Inflict(fault);

        AssertRefused(options, text);
    }

    [Test]
    public void AJoinThatAnyFileShows_IsRefused([Values] bool isInSnapshot)
    {
        Prepare(beforeStop: () =>
        {
            Cluster.AddNode();
            Cluster.Options = "--raft.bootstrap 10.0.0.1:6379,10.0.0.2:6379";
            Cluster.Form();
            if (isInSnapshot)
                Node.Compact();
            else
                _older = Node.Disk.Contents();

            Node.Call($"SET padding {Padding}");
            Cluster[2].Crash();
            Cluster.Options = "";
        });
        Inflict("older log");

        AssertRefused(Standalone, "is missing");
    }

    [Test]
    public void AJoinThatOnlyTheLostLogShows_IsRefused(
        [Values("no log", "older log", "older log and metadata")] string fault, [Values] bool isOfEarlierRelease)
    {
        Prepare(beforeStop: () =>
        {
            AddSecondMember();
            Cluster[2].Crash();
            if (!isOfEarlierRelease)
                return;

            Node.Crash();
            foreach (string path in Node.Disk.Paths.Where(path => Path.GetFileName(path) == "raft.peers").ToArray())
                Node.Disk.Put(path, null);

            Node.Start();
        });
        Inflict(fault);

        AssertRefused(Standalone, "is missing");
    }

    /// <summary>Release 0.10.0 leaves no raft.peers.</summary>
    [Test]
    public void AJoinThatOnlyAVoteShows_IsRefused([Values("no log", "older log")] string fault)
    {
        Prepare(beforeStop: () =>
        {
            AddSecondMember();
            Assert.That(Node.Call("RAFT.TRANSFER_LEADER 2"), Is.EqualTo("OK"));
        });
        Cluster[2].Crash();
        Node.Disk.Put(Node.Disk.Paths.Single(path => Path.GetFileName(path) == "raft.peers"), null);
        Inflict(fault);

        AssertRefused(Standalone, "is missing");
    }

    [Test]
    public void AMemberWithoutItsLogAndMetadata_FormsAClusterOnlyWhenToldTo()
    {
        Prepare(beforeStop: AddSecondMember);
        Cluster[2].Crash();
        Inflict("no log and metadata");
        Node.Arguments = ["--raft.bootstrap", ""];
        Node.Options = Standalone;

        Node.Start();
        Cluster.RunFor(3000);

        Assert.That(Node.Call("GET a"), Does.StartWith("-NOCLUSTER"));
        Assert.That(Node.Warnings, Has.One.Contains("RAFT.CLUSTER INIT"));
        Assert.That(Node.Call("RAFT.CLUSTER INIT"), Does.StartWith("OK"));
        Assert.That(Node.Call("GET a"), Is.EqualTo("0"));
    }

    [Test]
    public void AFounderThatIsAloneAgain_Starts()
    {
        Prepare(beforeStop: () =>
        {
            AddSecondMember();
            Assert.That(Node.Call("RAFT.NODE REMOVE 2"), Is.EqualTo("OK"));
            Cluster[2].Crash();
            Cluster.Founders = 1;
            Node.Compact();
        });
        Inflict("older log");

        Start(Standalone);

        Assert.That(Node.Call("GET a"), Is.EqualTo("3"));
    }

    private void AddSecondMember()
    {
        Cluster.AddNode();
        Cluster.Options = "--raft.bootstrap 10.0.0.1:6379,10.0.0.2:6379";
        Cluster.Form();
        Cluster.Options = "";
    }

    private static bool IsSegment(string path) =>
        StoredFile.RowOf(StoredFile.OfNode, Path.GetFileName(path)) == "log segment";

    /// <summary>The snapshot has the value 0, and each later value has a segment of its own.</summary>
    private void Prepare(Action? beforeStop = null)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        Node.Call("SET a 0");
        Node.Compact();
        for (int value = 1; value <= 3; value++)
        {
            Assert.That(Node.Call($"MSET padding {Padding} a {value} write {value}"), Is.EqualTo("OK"));
            if (value == 1)
            {
                _older = Node.Disk.Contents();
                Node.Crash();
                Start("");
            }
        }

        beforeStop?.Invoke();
        Cluster.RunFor(500);
        Node.Crash();
    }

    private void Inflict(string fault)
    {
        FaultyDisk disk = Node.Disk;
        string[] words = fault.Split(' ', 2);
        IEnumerable<string> segments = disk.Paths.Union(_older.Keys).Where(IsSegment);
        string[] paths = words[1] switch
        {
            "log" => [.. segments],
            "metadata" => [PathOf("raft.meta")],
            "log and metadata" => [.. segments, PathOf("raft.meta")],
            "log or snapshot" => [.. segments, PathOf("dump.rdb")],
            "last segment" => [SegmentWith("write\r\n$1\r\n3"u8.ToArray())],
            _ => [SegmentWith("write\r\n$1\r\n2"u8.ToArray())],
        };
        foreach (string path in paths)
        {
            disk.Put(path, words[0] switch
            {
                "older" => _older.GetValueOrDefault(path),
                "empty" => [],
                "cut" => disk[path].Content()[..8000],
                _ => null,
            });
        }

        string PathOf(string name) => disk.Paths.Single(path => Path.GetFileName(path) == name);

        string SegmentWith(byte[] text) =>
            disk.Paths.Last(path => IsSegment(path) && disk[path].Content().AsSpan().IndexOf(text) >= 0);
    }

    private void Start(string options)
    {
        Node.Options = options;
        Node.Start();
        Cluster.RunUntil(() => Node.IsLoaded && Node.IsLeader);
        Cluster.RunFor(100); // it listens once its data is loaded
    }

    private void AssertRefused(string options, string text)
    {
        Dictionary<string, byte[]> before = Node.Disk.Contents();
        Node.Options = options;

        Assert.That(Node.RestartRefused().Message, Does.Contain(text));
        Assert.That(Node.Disk.ChangedSince(before), Is.Empty);
    }
}
