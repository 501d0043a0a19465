using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Simple;

/// <summary>What a <see cref="SimpleRaftServer"/> makes of torn, damaged and old bytes.</summary>
public sealed class StoredBytesTests
{
    private static readonly byte[] Padding = new byte[4096];

    [Test]
    public void ATornAppend_IsDropped_AlsoAfterFurtherAppends([Values(0, 200)] int zeros)
    {
        ListHost original = new ListHost(1, new Random(1)).Found("a");
        int intact = original.Stored.Count;

        // The torn command contains records of this store and of another.
        List<byte> foreign = new ListHost(1, new Random(2)).Found("x", "y", "z").Stored;
        original.Propose(Encoding.Latin1.GetString([.. original.Stored[^90..], .. foreign[^170..]]));
        original.Step();
        for (int length = intact; length < original.Stored.Count; length++)
        {
            ListHost host = Open([.. original.Stored[..length], .. new byte[zeros]]);
            host.CrashAt = length;
            Assert.Throws<IOException>(() => host.Step());
            host.Start().Step();
            host.Propose("b");
            host.Step();
            Assert.That(StateIn([.. host.Stored]), Is.EqualTo("a,b"));
        }
    }

    [Test]
    public void ARecordWithoutItsLastByte_IsNeverCompletedByTheNext()
    {
        for (int i = 0; i < 1000; i++)
        {
            ListHost host = Open([.. new ListHost(1, new Random(i)).Found("a", "torn").Stored[..^1]]);
            host.Step();
            Assert.That(StateIn([.. host.Stored]), Is.EqualTo("a"));
        }
    }

    [Test]
    public void ATornBootstrap_CanBeRepeated()
    {
        byte[] stored = [.. new ListHost(1, new Random(1)).Found().Stored];
        for (int length = 0; length < stored.Length; length++)
            Assert.That(StateIn([.. Open(stored[..length]).Found("a").Stored]), Is.EqualTo("a"));
    }

    [Test]
    public void TheFirstAppend_MayBeTornTwice([Values(0, 100)] int zeros)
    {
        byte[] stored = [.. new ListHost(1, new Random(1)).Found().Stored];
        for (int first = 0; first < 70; first++)
        {
            for (int second = 0; second < 70; second++)
            {
                ListHost host = Open([.. stored[..first], .. new byte[zeros]]);
                host.CrashAt = second;
                Assert.Throws<IOException>(() => host.Step());
                Assert.That(StateIn([.. host.Found("a").Stored]), Is.EqualTo("a"));
            }
        }
    }

    [Test]
    public void ADamagedStart_IsRefused_AlsoIfTheStateContainsRecords()
    {
        string foreign = Encoding.Latin1.GetString([.. new ListHost(1, new Random(2)).Found("x").Stored]);
        ListHost host = new SnapshotListHost(1, new Random(1)).Found(foreign, "b");
        for (int at = 0; at < 70; at++)
        {
            byte[] damaged = [.. host.Stored];
            damaged[at] ^= 1;
            AssertRefused(damaged, "damaged at offset 0");
            Array.Clear(damaged, 0, at + 1);
            AssertRefused(damaged, "damaged at offset 0");
        }
    }

    [Test]
    public void Damage_IsRefused_ExceptInTheLastRecord([Values] bool hasSnapshot)
    {
        ListHost host = hasSnapshot ? new SnapshotListHost(1, new Random(1)) : new ListHost(1, new Random(1));
        byte[] stored = [.. host.Found("a", "b").Stored];
        int lastRecord = stored.AsSpan().LastIndexOf(stored.AsSpan(0, 4));
        for (int at = 0; at < stored.Length; at++)
        {
            byte[] damaged = [.. stored];
            damaged[at] ^= (byte)(1 << (at % 8));
            if (at < lastRecord)
                AssertRefused(damaged, "damaged at offset");
            else
                Assert.That(StateIn(damaged), Is.EqualTo(hasSnapshot ? "a,b" : "a"));
        }
    }

    [Test]
    public void DamageToTheLastWrite_IsRefused_OnceTheNodeHasBeenIdle([Values(1, 3)] int size)
    {
        SimpleCluster cluster = new(hasSnapshots: false, size: size);
        cluster.Await(done => cluster[1].Raft.Propose("a"u8, done));
        int[] written = [.. cluster.Hosts.Select(host => host.Stored.Count)];
        cluster.Run(200);
        foreach ((ListHost host, int end) in cluster.Hosts.Zip(written))
        {
            byte[] stored = [.. host.Stored];
            for (int at = 0; at < end; at++)
            {
                at += stored.AsSpan(at).StartsWith(Padding) ? Padding.Length : 0; // it holds nothing
                byte[] damaged = [.. stored];
                damaged[at] ^= 1;
                Assert.Throws<InvalidDataException>(() => _ = new SimpleRaftServer(host.Id, host, damaged, new(1)));
            }
        }
    }

    [Test]
    public void AnIdleNode_SealsOnce_AndMayTearThatRecord()
    {
        ListHost host = new ListHost(1, new Random(1)).Found("a");
        (int persists, int written) = (host.Persists, host.Stored.Count);
        host.Step(900);
        Assert.That(host.Persists, Is.EqualTo(persists));
        for (int i = 0; i < 100; i++)
            host.Step(900);

        Assert.That(host.Persists, Is.EqualTo(persists + 1));
        for (int length = written; length <= host.Stored.Count; length++)
            Assert.That(StateIn([.. host.Stored[..length]]), Is.EqualTo("a"));
    }

    [Test]
    public void AZeroedLastSector_LosesNothing_OnceTheNodeHasBeenIdle([Values] bool hasSnapshot)
    {
        ListHost host = hasSnapshot ? new SnapshotListHost(1, new Random(1)) : new ListHost(1, new Random(1));
        Idle(host.Found("a", "b"), seconds: 3);
        foreach (int sector in (int[])[512, 4096])
        {
            ListHost damaged = new SnapshotListHost(1, new Random(2));
            damaged.Stored.AddRange(WithZeroedEnd(host, sector));
            damaged.Start().Step();
            damaged.Propose("c");
            damaged.Step();
            Assert.That(StateIn([.. damaged.Stored]), Is.EqualTo("a,b,c"));
        }
    }

    [Test]
    public void AFollowerThatRestartsBeforeItsSeal_SealsAfterwards()
    {
        SimpleCluster cluster = new(hasSnapshots: false, size: 3);
        cluster.Await(done => cluster[1].Raft.Propose("a"u8, done));
        ListHost follower = cluster[2];
        EntryId last = follower.Raft.Status().LastEntry;
        Idle(follower.Start(), seconds: 3);

        SimpleRaftServer damaged = new(2, follower, WithZeroedEnd(follower, 4096), new Random(1));
        Assert.That(damaged.Status().LastEntry, Is.EqualTo(last));
    }

    [Test]
    public void ThePaddingOfRareCommands_IsDroppedBySnapshots()
    {
        ListHost host = new ReleasedHost(1).Found();
        for (int i = 0; i < 600; i++)
        {
            host.Propose("a");
            Idle(host, seconds: 3);
            Assert.That(host.Stored, Has.Count.LessThan(1_200_000));
        }
    }

    [Test]
    [LongInGate]
    public void WithoutSnapshots_MuchPadding_MakesTheNextWaitForALongPause()
    {
        ListHost host = new ListHost(1, new Random(1)).Found("a");
        host.Stored.AddRange(new byte[64 << 20]);
        host.Start().Step();
        int before = host.Stored.Count;
        host.Propose("b");
        Idle(host, seconds: 590);
        Assert.That(host.Stored.Count - before, Is.InRange(2 * 63, 200), "the command, and its seal");

        Idle(host, seconds: 20);
        int persists = host.Persists;
        Assert.That(StateIn(WithZeroedEnd(host, 4096)), Is.EqualTo("a,b"));
        Idle(host, seconds: 1000);
        Assert.That(host.Persists, Is.EqualTo(persists));
    }

    [Test]
    public void BytesThatTheHostHasMishandled_AreRefused()
    {
        byte[] stored = [.. new ListHost(1, new Random(1)).Found("a").Stored];
        byte[] last = stored[stored.AsSpan().LastIndexOf(stored.AsSpan(0, 4))..];
        AssertRefused(last, "pass back all");
        AssertRefused([.. stored, .. last], "in order");
        AssertRefused([.. "another file"u8], "damaged");
        AssertRefused([.. new SnapshotListHost(1, new Random(1)).Found("a").Stored[..50]], "atomically");
        AssertRefused([.. new ListHost(2, new Random(1)).Found().Stored], "belong to node 2");

        last[4] = 2;
        BitConverter.TryWriteBytes(last.AsSpan(26), Crc32C.Of(last.AsSpan(0, 26)));
        AssertRefused([.. stored, .. last], "later release");
    }

    [Test]
    public void ASnapshot_NamesTheInterfaceThatItNeeds() => Assert.That(
        () => Open([.. new SnapshotListHost(1, new Random(1)).Found("a").Stored]).Step(),
        Throws.InvalidOperationException.With.Message.Contains(nameof(ISimpleRaftSnapshotHost)));

    /// <summary>The sample has a snapshot, a torn append, and the records of a restart after it.</summary>
    [Test]
    public void TheBytesOfRelease0110_Open()
    {
        string[] lines = File.ReadAllLines(SourceTree.PathOf("Raft.Core.Tests", "Releases", "simple-0.11.0.hex"));
        Assert.That(StateIn(Convert.FromHexString(string.Concat(lines))), Is.EqualTo("one,two,three"));
    }

    /// <summary>
    /// The members 1, 3 and 4 have 65 commands, snapshots, an overwritten command and torn appends. Node 2 is removed.
    /// </summary>
    [TestCase(1, 3)]
    [TestCase(1, 4)]
    [TestCase(3, 4)]
    [TestCase(1, 2, 3, 4)]
    [TestCase(4)]
    public void TheClusterOfRelease0110_Opens_AndItsMembersGetAddresses(params int[] ids)
    {
        Dictionary<string, byte[]> files = ReadArchive("simple-74a18ce1.tar.gz");
        Dictionary<int, ListHost> hosts = Start(files, "node", ids);
        if (hosts.TryGetValue(1, out ListHost? founder))
            Assert.That(founder.Raft.Receive(files["message.bin"]));
        if (ids is [int survivor])
            hosts[survivor].Raft.RecoverAlone(_ => { });

        Run(hosts);
        ListHost leader = hosts.Values.Single(host => host.Raft.LeadingTerm is not null);
        Assert.That(leader.Raft.AddressOf(4), Is.Null);
        leader.Raft.MoveMember(4, "four", _ => { });
        Run(hosts);
        foreach (ListHost host in hosts.Values.Where(host => host.Id != 2))
        {
            Assert.That(host.State, Is.EqualTo(Enumerable.Range(0, 65).Select(Command)));
            Assert.That(host.Raft.AddressOf(4), Is.EqualTo("four"));
        }

        static string Command(int number) => number switch
        {
            61 => "",
            63 => "\0\u00D2AFT\n\u00FF",
            _ => $"ticket {number} {new string('x', number % 7 * 5)}",
        };
    }

    /// <summary>Node 3 moved after the snapshots. Node 2 was then recovered, moved, and added 4 and 5.</summary>
    [TestCase("addresses", 62, "one:7001,zwei-\u00FC:7002,three:7003,,", 1, 3)]
    [TestCase("addresses", 62, "one:7001,zwei-\u00FC:7002,three:7003,,", 1, 2, 3)]
    [TestCase("alone", 62, ",zwei-\u00FC:7002,,,", 2)]
    [TestCase("recovered", 124, ",two:7002,,four:7004,five:7005", 4, 5)]
    [TestCase("recovered", 124, ",two:7002,,four:7004,five:7005", 2, 4, 5)]
    public void TheClustersOfRelease0120_Open_WithTheirAddresses(
        string name, int commands, string addresses, params int[] ids)
    {
        Dictionary<int, ListHost> hosts = Start(ReadArchive("simple-6790ae84.tar.gz"), name, ids);
        Run(hosts);
        ListHost leader = hosts.Values.Single(host => host.Raft.LeadingTerm is not null);
        Assert.That(leader.Raft.LeadingTerm > 1_800_000_000_000_000, Is.EqualTo(name != "addresses"));
        leader.Propose($"ticket {commands}");
        Run(hosts);
        foreach (ListHost host in hosts.Values)
        {
            Assert.That(host.State, Is.EqualTo(Enumerable.Range(0, commands + 1).Select(number => $"ticket {number}")));
            Assert.That(string.Join(',', Enumerable.Range(1, 5).Select(host.Start().Raft.AddressOf)),
                Is.EqualTo(addresses));
        }
    }

    [Test]
    public void ANodeThatRelease0120Recovered_StillRefusesItsOldCluster()
    {
        Dictionary<string, byte[]> files = ReadArchive("simple-6790ae84.tar.gz");
        Dictionary<int, ListHost> hosts = Start(files, "addresses", [1, 3]);
        hosts[2] = Start(files, "alone", [2])[2];
        Run(hosts);
        Assert.That(hosts[2].Raft.LeadingTerm, Is.Not.Null);
        Assert.That(hosts[2].Raft.Status().Warnings.Single(), Does.Contain("another cluster"));
    }

    /// <summary>The snapshot has the first 54 commands, and the entries after it have eight more.</summary>
    [TestCase(Released.V0140)]
    [TestCase(Released.V0150)] // with zeros before its last record
    public void TheNodeOfALaterRelease_Opens_WithItsSnapshotAndTheEntriesAfterIt(string commit)
    {
        Dictionary<int, ListHost> hosts = Start(ReadArchive($"simple-{commit}.tar.gz"), "alone", [1]);
        RaftStatus stored = hosts[1].Raft.Status();
        Assert.That(stored.Snapshot?.Last, Is.EqualTo(new EntryId(2, 56)));
        Assert.That(stored.LastEntry, Is.EqualTo(new EntryId(2, 64)));

        Run(hosts);
        hosts[1].Propose("ticket 62");
        Run(hosts);
        Assert.That(hosts[1].State, Is.EqualTo(Enumerable.Range(0, 63).Select(number => $"ticket {number}")));
        Assert.That(hosts[1].Raft.AddressOf(1), Is.EqualTo("one:7001"));
    }

    private static Dictionary<int, ListHost> Start(Dictionary<string, byte[]> files, string name, int[] ids) =>
        ids.ToDictionary(id => id, id =>
        {
            ReleasedHost host = new(id);
            host.Stored.AddRange(files[$"{name}-{id}.raft"]);
            return host.Start();
        });

    private static void Run(Dictionary<int, ListHost> hosts)
    {
        for (int step = 0; step < 100; step++)
        {
            foreach (ListHost host in hosts.Values)
            {
                host.Step();
                host.Sent.ForEach(sent => hosts.GetValueOrDefault(sent.To)?.Raft.Receive(sent.Bytes));
                host.Sent.Clear();
            }
        }
    }

    private static Dictionary<string, byte[]> ReadArchive(string name)
    {
        Dictionary<string, byte[]> files = [];
        string path = SourceTree.PathOf("Raft.Core.Tests", "Releases", name);
        using GZipStream tar = new(File.OpenRead(path), CompressionMode.Decompress);
        using TarReader reader = new(tar);
        while (reader.GetNextEntry() is { } entry)
            entry.DataStream?.ReadExactly(files[Path.GetFileName(entry.Name)] = new byte[entry.Length]);

        return files;
    }

    private static void Idle(ListHost host, int seconds)
    {
        for (int step = 0; step < 2 * seconds; step++)
            host.Step(500);
    }

    private static byte[] WithZeroedEnd(ListHost host, int length)
    {
        byte[] stored = [.. host.Stored];
        stored.AsSpan(Math.Max(0, stored.Length - length)).Clear();
        return stored;
    }

    private static ListHost Open(byte[] stored)
    {
        ListHost host = new(1, new Random(7));
        host.Stored.AddRange(stored);
        return host.Start();
    }

    private static string StateIn(byte[] stored)
    {
        SnapshotListHost host = new(1, new Random(8));
        host.Stored.AddRange(stored);
        host.Start().Step();
        return string.Join(',', host.State);
    }

    private static void AssertRefused(byte[] stored, string reason) =>
        Assert.That(() => Open(stored), Throws.TypeOf<InvalidDataException>().With.Message.Contains(reason));

    private sealed class ReleasedHost(int id) : ListHost(id, new Random(id)), ISimpleRaftSnapshotHost
    {
        public byte[] SaveState() => Encoding.Latin1.GetBytes(string.Join('|', State));

        public void LoadState(ReadOnlySpan<byte> state) => State = [.. Encoding.Latin1.GetString(state).Split('|')];
    }
}
