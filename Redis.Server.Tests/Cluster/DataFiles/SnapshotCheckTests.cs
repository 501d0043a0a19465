using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Tests.Simulation;
using static Redis.Server.Tests.Modules.Backups.BadSnapshots;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>The check accepts exactly what a load accepts, or says that it could not tell.</summary>
internal sealed class SnapshotCheckTests : FreshSimulation
{
    private static readonly SnapshotCheck Check = SimulatedTools.Context.SnapshotCheck;

    // Any process has more objects than this heap holds.
    private static readonly SnapshotCheck InFullHeap = Check with { Heap = new NodeHeap(1 << 20, IsLimited: true) };

    [Test]
    [Category("Long")]
    public void AnyChangedByte_IsRefusedExactlyIfALoadRefusesIt()
    {
        byte[] whole = SnapshotOfEverything();
        HashSet<LoadOutcome> outcomes = [];
        for (int i = 0; i < whole.Length - 8; i++)
        {
            byte[] file = [.. whole];
            file[i] ^= (byte)(1 << (i % 3));
            LoadVerdict verdict = Run(WithChecksum(file));
            outcomes.Add(verdict.Outcome);
            Assert.That(verdict.Outcome == LoadOutcome.Loads, Is.EqualTo(Loads(file)), $"byte {i}: {verdict}");
        }

        Assert.That(outcomes, Is.SupersetOf(
            new[] { LoadOutcome.Loads, LoadOutcome.BadBookkeeping, LoadOutcome.BadKey, LoadOutcome.Unloadable }));
    }

    [Test]
    public void EveryValueOfASnapshot_Loads_AndCanBeSkippedByItsLengths()
    {
        byte[] file = SnapshotOfEverything();
        Assert.That(Run(file).Outcome, Is.EqualTo(LoadOutcome.Loads));

        Skipper skipper = new(file);
        skipper.Reader.Load(new Databases());
        Assert.That(skipper.Types, Is.EquivalentTo(new[]
        {
            RdbType.String, RdbType.Set, RdbType.SetIntSet, RdbType.Hash, RdbType.HashListPack, RdbType.SortedSet2,
            RdbType.SortedSetListPack, RdbType.ListQuickList2, RdbType.StreamListPacks2,
        }));
    }

    [Test]
    public void ABadKey_IsNamedWithEscapes() =>
        Assert.That(Run(Create('a', 1, 1)).Reason, Does.StartWith(Named));

    [TestCase(0, "BadKey: key '7' in database 0 cannot be loaded: It is there twice")]
    [TestCase(1, "Loads: ")]
    public void AKeyThatOccursTwice_IsBadWithinOneDatabase(int database, string expected)
    {
        LoadVerdict verdict = Run(Build(output =>
        {
            WriteStrings(output, 1000);
            RdbFile.WriteDatabase(output, database);
            output.Raw("\0\u00017\u0001v"u8);
        }));
        Assert.That($"{verdict.Outcome}: {verdict.Reason}", Is.EqualTo(expected));
    }

    [Test]
    public void ADuplicate_IsNamed_WhereverItIs([Values(1, 3000, 20_000)] int length, [Values(0, 100)] int after)
    {
        byte[] name = [.. Enumerable.Repeat((byte)'n', length)];
        byte[] file = Build(output =>
        {
            for (int copy = 0; copy < 2; copy++)
            {
                RdbFile.WriteKey(output, name, RdbType.String, expiry: -1);
                output.String("v"u8);
            }

            WriteStrings(output, after, isDeclared: false);
        }, compress: true);
        Assert.That(Run(file).Reason, Does.Match("^key 'n+'.* twice$"));
    }

    [TestCase(new[] { 0, 2, 1, 0 }, true)]
    [TestCase(new[] { 0, 2, 1, 2 }, false)]
    [TestCase(new[] { 0, 2, 0, 1 }, false)]
    [TestCase(new[] { 0, 3 }, false)]
    [TestCase(new[] { -1, 0 }, false)]
    public void TheOrderOfKeys_MustBeAPermutation(int[] pairs, bool loads)
    {
        byte[] file = Build(output =>
        {
            WriteStrings(output, 3);
            RdbFile.WriteField(output, RdbFile.OrderField, [.. pairs.SelectMany(BitConverter.GetBytes)]);
        });
        Assert.That((Run(file).Outcome == LoadOutcome.Loads, Loads(file)), Is.EqualTo((loads, loads)));
    }

    [TestCase("raft-backup", "x", "BadBookkeeping")]
    [TestCase("raft-script", "#!nothing\n", "Unloadable")]
    [TestCase("raft-once", "x", "Unloadable")]
    [TestCase("raft-group-version", "1000", "LaterRelease")]
    public void ABadPart_IsFatalIfARestoreUsesIt(string field, string value, string outcome) => Assert.That(
        $"{Run(Build(_ => { }, extras => extras.Add(field, Encoding.ASCII.GetBytes(value)))).Outcome}",
        Is.EqualTo(outcome));

    [Test]
    public void Strings_AreCheckedWithoutAllocation()
    {
        long few = AllocatedFor(10);
        Assert.That(AllocatedFor(50_000) - few, Is.LessThan(50_000 * 14), "only the table of the keys' hashes");

        static long AllocatedFor(int count)
        {
            byte[] file = Build(output => WriteStrings(output, count), compress: true);
            _ = Run(file);
            long before = GC.GetAllocatedBytesForCurrentThread();
            Assert.That(Run(file).Outcome, Is.EqualTo(LoadOutcome.Loads));
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    [Test]
    public void AFullHeap_ChecksSmallValuesAndLongStrings()
    {
        byte[] file = Build(output =>
        {
            RdbFile.WriteSize(output, keys: 20_001, expiring: 0);
            WriteStrings(output, 20_000, isDeclared: false);
            RdbFile.WriteKey(output, "long"u8, RdbType.String, expiry: -1);
            output.String(new byte[5 << 20]);
        });
        Assert.That(Run(file, InFullHeap).Outcome, Is.EqualTo(LoadOutcome.Loads));
    }

    [Test]
    public void AFullHeap_DoesNotVouchForMoreKeysThanDeclared()
    {
        byte[] file = Build(output =>
        {
            WriteStrings(output, 20_000);
            WriteStrings(output, 1, isDeclared: false);
        });
        Assert.That(Run(file, InFullHeap).Outcome, Is.EqualTo(LoadOutcome.LacksMemory));
    }

    [Test]
    [LongInGate]
    public void ALargeCollection_IsDecodedOnlyIfItFits([Values] bool isInNode)
    {
        byte[] file = Build(output =>
        {
            RdbFile.WriteKey(output, "large"u8, RdbType.Set, expiry: -1);
            output.Length(100_000);
            for (int i = 0; i < 100_000; i++)
                output.String(Encoding.ASCII.GetBytes($"member-{i}"));
        });
        Assert.That(Run(file, Check with { IsInNode = isInNode }).Outcome, Is.EqualTo(LoadOutcome.Loads));
        LoadVerdict verdict = Run(file, InFullHeap with { IsInNode = isInNode });
        Assert.That((verdict.Outcome, verdict.Reason), Is.EqualTo(
            (LoadOutcome.LacksMemory, "there is too little memory to decode key 'large' in database 0")));
    }

    private static LoadVerdict Run(byte[] file, SnapshotCheck? check = null) =>
        (check ?? Check).Run(new MemoryStream(file), default);

    /// <summary>The keys are numbers. The values are plain, integers or compressible.</summary>
    private static void WriteStrings(RdbOutput output, int count, bool isDeclared = true)
    {
        if (isDeclared)
            RdbFile.WriteSize(output, count, expiring: 0);

        for (int i = 0; i < count; i++)
        {
            RdbFile.WriteKey(output, Encoding.ASCII.GetBytes($"{i}"), RdbType.String, expiry: -1);
            output.String(Encoding.ASCII.GetBytes((i % 3) switch { 0 => "plain", 1 => $"{i}", _ => new('x', 100) }));
        }
    }

    private static bool Loads(byte[] file)
    {
        CommandContext state = Node.CreateEmptyState();
        using Scripts scripts = Scripts.Of(state);
        try
        {
            RdbReader reader = new(new MemoryStream(file), new DataOptions());
            reader.Load(state.Databases);
            _ = SnapshotFields.Read(reader.Extras);
            foreach (ISnapshotPart part in state.State.SnapshotParts)
                part.Restore(reader.Extras);

            return true;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return false;
        }
    }

    private byte[] SnapshotOfEverything()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        string wide = new('w', 70);
        string[] requests =
        [
            "SET k0 v", "SET k1 12345 EX 1000", $"SET k2 {wide}", "RPUSH list a b 3", "SADD set m0 m1", "SADD ints 1 2",
            "HSET hash f v", $"HSET table f {wide} g v", "HEXPIRE table 1000 FIELDS 1 g", "ZADD zset 1 a",
            $"ZADD tree 1 {wide} 2 b", "XADD stream 1-1 f v", "XADD stream 2-1 f v", "XGROUP CREATE stream g 0",
            "XREADGROUP GROUP g c STREAMS stream >", "RAFT.ONCE token INCR counter", "ACL SETUSER app on +get ~k*",
            "SCRIPT LOAD \"return 1\"",
            "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('f', function() return 1 end)\"",
        ];
        Assert.That(requests.Select(request => Cluster[1].Call(request)).ToList(), Has.None.StartsWith("-"));
        Cluster[1].Compact();
        return Cluster[1].ReadSnapshot();
    }

    private sealed class Skipper : IRdbInspector
    {
        private readonly byte[] _file;

        public Skipper(byte[] file)
        {
            _file = file;
            Reader = new(new MemoryStream(file), new DataOptions()) { Inspector = this, KeepsKeys = false };
        }

        public RdbReader Reader { get; }

        public HashSet<RdbType> Types { get; } = [];

        public void OnRecord(RdbOpcode opcode)
        {
        }

        public void OnDeclaredKeys(ulong database, ulong count)
        {
        }

        public bool TryConsumeField(ulong database, byte[] name, byte[] value) => true;

        public void OnKey(int database, ReadOnlySpan<byte> name, RdbType type)
        {
            Types.Add(type);
            byte[] rest = _file[(int)Reader.Offset..];
            RdbInput skipped = new(rest, rest.Length);
            RdbValueSkipper.Skip(skipped, type);
            long end = Reader.Offset + skipped.Offset;
            Assert.That((Reader.CheckValue([], type), Reader.Offset), Is.EqualTo((true, end)), $"{type}");
        }
    }
}
