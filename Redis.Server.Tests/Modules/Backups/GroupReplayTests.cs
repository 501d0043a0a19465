using System.Text;
using NUnit.Framework;
using Raft.Core;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;
using static Redis.Server.Tests.Modules.Backups.RestoreInputs;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The replay of group a from archived segments, backups and the directories of nodes.</summary>
/// <remarks>
/// A source is a kind and its first and last index. Segments are <c>s</c>, <c>d</c> if damaged, and <c>t</c> or
/// <c>c</c> from a history with another term or clock. <c>n</c> is a node's directory, and <c>o</c> one of another
/// group. <c>b</c> is a backup of three groups, and <c>m</c> marks a skip. In a snapshot, k is the group's letter.
/// <c>x</c> is a segment of a node that lost its log after entry 3, and went on ten seconds later by appending x.
/// <c>u</c> is the directory of a deposed leader, which appended its uncommitted last entry at 16.5 s.
/// </remarks>
internal sealed class GroupReplayTests
{
    private const string Second3 = "1970-01-01T00:00:03.000Z";

    [TestCase("s14 s58", 5500, "2345 at 5500")]
    [TestCase("s15", 5000, "2345 at 5000")]
    [TestCase("s15", -6, "2345 at 5000")]
    [TestCase("s18", -6, "2345 at 5999")]
    [TestCase("b3 s46", 6000, "a456 at 6000")]
    [TestCase("b5 s18", 4500, "234 at 4500")]
    [TestCase("n15", 9000, "2345 at 9000")]
    [TestCase("n46", 9000, "a456 at 9000")]
    [TestCase("n43", 9000, "a at 9000")]
    [TestCase("s13 n46", 2500, "2 at 2500")]
    [TestCase("s14 o49", 4000, "234 at 4000")]
    [TestCase("n19", 4500, "24 at 4500")]
    [TestCase("s19 m3", 9000, "245678 at 9000")]
    [LongInGate(DefaultCases = 1)]
    public void AReachableTarget_GetsExactlyItsWrites(string sources, int target, string state) =>
        Assert.That(Replay(sources, target), Is.EqualTo(state));

    [TestCase("s16 x38", 0, "23xxxxx at 18000")]
    [TestCase("s18 x35", 0, "23xx at 15000")]
    [TestCase("s16 x46", 0, "23xxx at 16000")]
    [TestCase("s13 s47 x44 x58", 0, "23xxxxx at 18000")]
    [TestCase("s14 s58 x34 x56", 0, "23xxx at 16000")]
    [TestCase("b2 b5 s16 x38", 0, "a3xxxxx at 18000")]
    [TestCase("b2 b7 s18 x35", 0, "a3xx at 15000")]
    [TestCase("b5 s13 x47", 0, "23xxxx at 17000")]
    [TestCase("s18 x36", 15500, "23xx at 15500")]
    [TestCase("s18 x36", -6, "23xx at 15999")]
    [TestCase("s14 s57 x38", 6500, "23456 at 6500")]
    [TestCase("b5 s17 x34", 7000, "a67 at 7000")]
    [LongInGate(DefaultCases = 2)]
    public void OfTwoBranches_TheOneOfTheTargetsTimeIsReplayed(string sources, int target, string state) =>
        Assert.That(Replay(sources, target), Is.EqualTo(state));

    [TestCase("s13 u14 x45 x66", 15_500, "23xx at 15500")]
    [TestCase("s13 u14 x45 x68", 0, "23xxxxx at 18000")]
    [TestCase("s13 u14 x45 x66 x78", 17_500, "23xxxx at 17500")]
    public void ADeposedLeadersLateEntry_HidesNoSegmentOfItsSuccessor(string sources, int target, string state) =>
        Assert.That(Replay(sources, target), Is.EqualTo(state));

    /// <summary>It may be a deposed leader's, or that of a node which has started from older files.</summary>
    [Test]
    public void ALogThatIsShorterButNewerThanTheArchive_MakesLatestAmbiguous_AndTheAdviceWorks()
    {
        Assert.That(() => Replay("s13 u14 x45", 0),
            Throws.TypeOf<IOException>().With.Message.EndsWith("--until 1970-01-01T00:00:15.000Z"));
        Assert.That(Replay("s13 u14 x45", 15_000), Is.EqualTo("23xx at 15000"));
    }

    [Test]
    public void ANodeThatStartsFromOlderFiles_IsRestored_WithoutTheFilesBeforeThem([Values(1, 40)] int writes)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = 1, Options = "--backup-to store --backup-archive-every 1" });
        SimulatedNode node = cluster[1];
        string id = node.Server.Host.Self.ClusterId;
        node.Call("SET k 0");
        cluster.RunFor(2500);
        Dictionary<string, byte[]> older = node.Disk.Contents();
        Repeat(20, "DECR k");
        ArchiveName[] abandoned = [.. cluster.Store.Archive];
        node.ReplaceDisk();
        foreach ((string path, byte[] content) in older)
            node.Disk.Put(path, content);

        node.Start();
        cluster.RunUntil(() => node.IsLeader);
        Repeat(writes, "INCR k");
        node.Restart();
        cluster.RunFor(4000);

        Assert.That(Replay(cluster.Store, RecoveryTarget.Latest, id), Does.StartWith($"{writes} at "));
        Array.ForEach(abandoned, file => cluster.Store.Files.Remove($"{file}"));
        Assert.That(Replay(cluster.Store, RecoveryTarget.Latest, id), Does.StartWith($"{writes} at "));
        Assert.That(node.Warnings, Has.One.Contains("entries that this node's log lacks"));

        void Repeat(int count, string command)
        {
            for (int i = 0; i < count; i++)
                node.Call(command);

            cluster.RunFor(2500);
        }
    }

    [TestCase("s15", 5001, "ends with entry 5 .* --until latest$")]
    [TestCase("s15", -7, "ends with entry 5 ")]
    [TestCase("n15", -7, "ends with entry 5 ")]
    [TestCase("s15 o46", 9000, "--until latest --cluster aaaaaaaa$")]
    [TestCase("s13 s68", 7000, $"gap between entry 3 .* and entry 6 .* --until {Second3}$")]
    [TestCase("n13 s68", 4500, "gap between entry 3 ")]
    [TestCase("s13 t46", 5000, "after entry 3 .* belongs to a different history")]
    [TestCase("s13 c46", 5000, "after entry 3 .* belongs to a different history")]
    [TestCase("d14", 3000, "it is damaged")]
    [TestCase("n46", 2000, "no backup or snapshot that is as old as 1970-01-01T00:00:02")]
    [TestCase("s19", 9000, "entry 3 was skipped")]
    [TestCase("s19 m4", 9000, "entry 3 was skipped")]
    public void AnUnreachableTarget_IsRefused(string sources, int target, string reason) =>
        Assert.That(Assert.Throws<IOException>(() => Replay(sources, target))!.Message, Does.Match(reason));

    [TestCase("aaaaaaaa", 5, true)]
    [TestCase(null, 5, true)]
    [TestCase("aaaaaaaa", 4, false)]
    [TestCase("bbbbbbbb", 5, false)]
    public void AFailedDownload_BlocksOnlyWhatItMayHold(string? group, long time, bool blocks)
    {
        History history = new([]);
        history.OnFailed(new FailedDownload("file", group, time, "no route"));
        Assert.That(() => history.ThrowIfDownloadFailedSince("aaaaaaaa", 5),
            blocks ? Throws.InstanceOf<IOException>() : Throws.Nothing);
    }

    [Test]
    public void ABackupWithAnUnreadablePosition_IsReported_AndAnOlderOneServes()
    {
        byte[] file = Snapshot('a', 5);
        file[file.AsSpan().IndexOf("raft-last-index"u8)] ^= 1;
        SimulatedStore store = new();
        string older = PutBackup(store, 3, ('a', RestoreRun.AllSlots, Snapshot('a', 3)));
        string damaged = PutBackup(store, 5, ('a', RestoreRun.AllSlots, file));
        List<string> lines = [];
        using StoreHistory source = new(store, default) { Output = lines.Add };
        _ = source.ListRanges();

        Assert.That(source.FindBases("aaaaaaaa", RecoveryTarget.Latest).Single().Name, Is.EqualTo(older));
        Assert.That(lines.Single(), Is.EqualTo($"skipping {damaged}: the snapshot cannot be read: no node wrote it"));
    }

    [Test]
    public void ALogOfManyBatches_IsAppliedWhole()
    {
        byte[] large = RespClient.Request("SET", "large", new string('x', 1 << 20));
        SimulatedStore store = new();
        PutSegment(store, 'a', 1, 8, index => index is 3 or 5 ? Entry(index) with { Payload = large } : Entry(index));
        Assert.That(Replay(store, RecoveryTarget.Latest), Is.EqualTo("24678 at 8000"));
    }

    [Test]
    public void ALogThatMayLackAnImport_IsReported([Values] bool isEarlier)
    {
        byte[] version = [EntryPayload.Version, (byte)(GroupVersion.ArchivedImports - (isEarlier ? 1 : 0))];
        SimulatedStore store = new();
        PutSegment(store, 'a', 1, 3, index => index == 2 ? Entry(index) with { Payload = version } : Entry(index));
        using StringWriter output = new();
        Replay(store, RecoveryTarget.Latest, output: output);
        Assert.That($"{output}".Contains("lacks the keys", StringComparison.Ordinal), Is.EqualTo(isEarlier));
    }

    [Test]
    public void EntriesThatTheNodeRejects_FailTheReplay()
    {
        using TemporaryDirectory directory = new();
        using ReplayNode node = new(SimulatedTools.Context, directory.Path, IdOf('a'), Entry(3).Id, [], default);
        node.Append(Entry(4));
        Assert.That(Assert.Throws<IOException>(() => node.Finish())!.Message, Does.Contain("failed before entry 4"));
    }

    [Test]
    public void AScriptAtTheTarget_GetsTheLeadersReplyFromALaterEntry()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = 1, Options = "--backup-to store --backup-archive-every 1" });
        cluster[1].Call("EVAL \"redis.call('set', 'k', redis.call('info', 'server'):match('run_id:%x+'))\" 0");
        string value = cluster[1].Call("GETSET k later");
        cluster.RunFor(2500);
        string id = cluster[1].Server.Host.Self.ClusterId;
        LogEntry script = cluster.Store.ReadLatest(id).Entries.Find(one => one.Payload.Span.IndexOf("EVAL"u8) >= 0);

        Assert.That(Replay(cluster.Store, RecoveryTarget.Before(script.Index + 1), id),
            Does.StartWith($"{value} at ").And.StartWith("run_id:"));
    }

    /// <summary>A target is a time, 0 for the latest, or the negated index before which the replay stops.</summary>
    private static string Replay(string sources, int target)
    {
        using TemporaryDirectory directory = new();
        SimulatedStore store = new();
        string? node = null;
        foreach (string source in sources.Split(' '))
        {
            (char kind, int first, int last) = (source[0], source[1] - '0', source[^1] - '0');
            if (kind is 'n' or 'o')
                WriteDirectory(node = directory.Path, kind == 'n' ? 'a' : 'b', first, last);
            else if (kind == 'u')
                WriteDirectory(node = directory.Path, 'a', first, last, lastTime: 16_500);
            else if (kind == 'b')
                PutBackup(store, last, [.. "bac".Select((id, slot) => (id, $"{slot}", Snapshot(id, last)))]);
            else if (kind == 'x')
                PutLaterBranch(store, first, last);
            else if (kind == 'm')
                new ArchivedSkips(store, "aaaaaaaa", 1).Store([new EntryPart(last, EntryPart.Whole)]);
            else
                store.Files[PutSegment(store, 'a', first, last, EntryAt)][^1] ^= (byte)(kind == 'd' ? 1 : 0);

            LogEntry EntryAt(int index) => Entry(index) with
            {
                Id = new EntryId(kind == 't' ? 2 : 1, index),
                Time = Entry(index).Time + (kind == 'c' ? 1 : 0),
            };
        }

        RecoveryTarget until = target == 0 ? RecoveryTarget.Latest : RecoveryTarget.Until(target);
        return Replay(store, target < 0 ? RecoveryTarget.Before(-target) : until, node: node);
    }

    private static void PutLaterBranch(SimulatedStore store, int first, int last)
    {
        using ArchiveWriter writer = new(store, IdOf('a'), term: 2, LogPoint.Of(EntryAt(first - 1)), default);
        for (int index = first; index <= last; index++)
            writer.Add(EntryAt(index));

        writer.Flush();

        static LogEntry EntryAt(int index) => index <= 3 ? Entry(index) : new(
            new EntryId(2, index), EntryType.Application, (10 + index) * 1000, RespClient.Request("APPEND", "k", "x"));
    }

    /// <summary>Returns the value of k, and the time up to which the group had that state.</summary>
    private static string Replay(SimulatedStore store, RecoveryTarget target, string group = "aaaaaaaa",
        string? node = null, TextWriter? output = null)
    {
        using TemporaryDirectory copy = new(), result = new();
        using StoreHistory archive = new(store, default);
        using DirectoryHistory? directory = node is null ? null : new(node, copy.Path, default);
        ReplayedGroup replayed = new GroupReplay(new History(directory is null ? [archive] : [archive, directory]),
            BackupName.ShortId(group), target, SimulatedTools.Context with { Output = output ?? TextWriter.Null },
            default).Run(result.Path);
        using OracleEngine restored = new([], File.ReadAllBytes(replayed.Path));
        return $"{Encoding.ASCII.GetString(restored.Ask(0, new("GET", "k"))).Split("\r\n")[1]} at {replayed.Time}";
    }
}
