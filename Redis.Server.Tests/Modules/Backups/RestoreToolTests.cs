using System.Text;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Statistics;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;
using static Redis.Server.Tests.Modules.Backups.RestoreInputs;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>The command line of <c>restore</c> and <c>backup log</c>, with simulated nodes.</summary>
/// <remarks>
/// Each letter is a node. <c>a</c> to <c>e</c> are members of that group, of which <c>e</c> has no slots, and <c>f</c>
/// lacks sharding. The others are in no group: <c>n</c> is ordinary, <c>p</c> lacks sharding, <c>s</c> has a password,
/// <c>t</c> has a truncated RDB file, and <c>x</c> is down. Arguments name the nodes by their numbers.
/// </remarks>
internal sealed class RestoreToolTests
{
    private const string All = RestoreRun.AllSlots;

    // Stands for a path, which may have spaces, in a command line.
    private const string SavedKeys = "SAVED";

    private TemporaryDirectory _directory = null!;
    private SimulatedCluster _cluster = null!;
    private SimulatedTools _tools = null!;
    private string _output = "";

    private BackupDirectory Store => new(_directory.Path);

    [SetUp]
    public void Create()
    {
        _directory = new TemporaryDirectory();
        _cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0 });
        _tools = new SimulatedTools(_cluster);
    }

    [TearDown]
    public void Stop()
    {
        _tools.Dispose();
        _cluster.Dispose();
        _directory.Dispose();
    }

    [TestCase("nnnn", "1,2 3,4", 1, 3, 2, TestName = "NewNodes_FormTheGroups")]
    [TestCase("nann", "1,2 3,4", 3, 2, 2, TestName = "ANewNode_JoinsTheGroupThatItIsNamedWith")]
    [TestCase("ad", "1 2", 2, 1, 1, TestName = "AGroupThatStillExists_GetsItsOwnData")]
    public void TwoGroups(string nodes, string groups, int lower, int upper, int voters)
    {
        Start(nodes);
        PutShards();
        Restore(groups);

        Assert.That(_cluster.Nodes.Select(node => node.Voters), Is.All.EqualTo(voters));
        AssertShards(_cluster[lower], _cluster[upper]);
    }

    [Test]
    public void ARestore_BeginsOnceTheNewMembersVote()
    {
        Start("nn");
        PutWhole('b');
        _cluster[2].SyncDelay = TimeSpan.FromMilliseconds(300);
        string output = Restore("1,2", meanwhile: () =>
        {
            _cluster.RunUntil(() => RestoreState.Of(_cluster[1].Server.Context).IsInProgress);
            Assert.That(_cluster[1].Voters, Is.EqualTo(2));
        });
        Assert.That(output, Does.Contain("2:6379 has joined").And.Not.Contain("1:6379 has joined"));
    }

    [Test]
    public void AGroupThatIsNotNamed_IsFoundAndRestored()
    {
        Start("ae");
        Assert.That(_cluster[1].Call($"RAFT.SHARDGROUP LINK {_cluster[2].Address}"), Is.EqualTo("OK"));
        PutShards();
        Restore("1 --replace");
        AssertShards(_cluster[2], _cluster[1]);
    }

    [Test]
    public void AGroupWithoutSlots_GetsAllSlotsOfAnUnshardedBackup()
    {
        Start("e");
        PutWhole('b');
        Restore("1");
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo("b"));
    }

    [Test]
    public void AnUnfinishedMigration_IsCompleted()
    {
        Start("nn");
        PutBackup(Store, 3, ('a', "1-16383", Snapshot('a', 3, "b")), ('b', "0 3300", Snapshot('b', 3, key: null)));
        Assert.That(Restore("1 2"), Does.Contain("1 slots have finished migrating"));
        Assert.That((_cluster[1].Call("DBSIZE"), _cluster[2].Call("GET b")), Is.EqualTo(("0", "a")));
    }

    [Test]
    public void AMemberThatIsDown_AndNotNamed_IsOnlyReported()
    {
        Start("fff");
        _cluster[3].Crash();
        PutWhole('b');
        Assert.That(Restore("1"), Does.Contain($"{_cluster[3].Address} are not checked"));
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo("b"));
    }

    [Test]
    public void AMemberThatRefusesInfo_AndIsNotNamed_IsOnlyReported()
    {
        Start("fff");
        RestartWithoutInfo(_cluster[3]);
        PutWhole('b');
        string node = _cluster[3].Address;
        Assert.That(Restore("1"), Does.Contain($"{node} are not checked: {node} answers: ERR unknown command"));
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo("b"));
    }

    [Test]
    public void ANamedNodeThatRefusesInfoAfterTheSurvey_FailsTheChecks()
    {
        Start("n");
        RestorePreflight preflight = new(new([[_cluster[1].Address]], NodeAccess.Plain, Replaces: true), _ => { });
        _tools.Start(() => _ = preflight.GroupIds); // surveys the nodes
        Assert.That(_tools.Wait(), Is.True, _tools.Failure);
        RestartWithoutInfo(_cluster[1]);

        _tools.Start(() => preflight.Check(new(SimulatedTime.Start, [new BackedUpGroup(IdOf('b'), [All], 1)]),
            new Dictionary<string, long> { [IdOf('b')] = 0 }));
        _tools.Wait();
        Assert.That(_tools.Failure, Does.StartWith($"{_cluster[1].Address} answers: ERR unknown command"));
    }

    [TestCase(":0\r\n", 0)]
    [TestCase(":1\r\n", 50)]
    public void TheReplyToAPiece_DecidesWhetherTheToolPauses(string reply, int milliseconds)
    {
        SimulatedNode leader = _cluster.AddOutsider();
        _cluster.Network.Listen(new SimulatedProcess(_cluster, leader) { IsServer = false },
            socket => _ = socket.SendAsync(Encoding.ASCII.GetBytes(reply)).AsTask());
        TimeSpan start = _cluster.Now;
        _tools.Start(() =>
        {
            using RestoreTarget target = new(NodeAccess.Plain, new MappedGroup(IdOf('a'), [("", leader.Address)], []));
            target.Send(Snapshot('b', 3));
        });

        Assert.That(_tools.Wait(), Is.True, _tools.Failure);
        Assert.That((_cluster.Now - start).TotalMilliseconds, Is.InRange(milliseconds, milliseconds + 10));
    }

    [Test]
    public void ANodeThatIsJoining_IsWaitedFor()
    {
        Start("an");
        PutWhole('b');
        _cluster.Network.Cut(2, 1);
        _cluster[2].Connect().Send($"RAFT.CLUSTER JOIN {_cluster[1].Address}");
        _cluster.RunUntil(() => !_cluster[2].IsUninitialized);
        Assert.That(Restore("1,2", meanwhile: () =>
        {
            _cluster.RunFor(300);
            _cluster.Network.Heal();
        }), Does.Contain(": 1 keys"));
    }

    [TestCase("nn", "1,2", "", "the backup has 2 groups, and there are 1")]
    [TestCase("n", "1 1", "", "is named in two groups")]
    [TestCase("np", "1 2", "", "sharding is not enabled on 10.0.0.2")]
    [TestCase("nf", "1 2", "", "set raft.sharding to yes")]
    [TestCase("p", "1", "0-100", "sharding is not enabled on 10.0.0.1")]
    [TestCase("abn", "1,2,3", All, "are nodes of different groups")]
    [TestCase("nx", "1,2", All, "10.0.0.2:6379 does not answer")]
    [TestCase("ns", "1,2", All, "10.0.0.2:6379 answers: NOAUTH")]
    [TestCase("tn", "1,2", All, "is damaged")]
    [LongInGate(DefaultCases = 1)]
    public void UnsuitableNodes_AreRefused_AndFormNoGroup(string nodes, string groups, string slots, string reason)
    {
        Start(nodes);
        if (slots.Length > 0)
            PutBackup(Store, 3, ('c', slots, Snapshot('c', 3)));
        else
            PutShards();

        Assert.That(Restore(groups, ExitCode.CommandFailed), Does.Contain(reason));
        Assert.That(_cluster.Nodes.Select(node => node.IsLoaded), Is.EqualTo(nodes.Select(kind => kind <= 'f')));
    }

    [TestCase("SET k old", "1 keys. With --replace they are lost")]
    [TestCase("REPLICAOF 10.0.0.3 6379", "replicates from a Redis")]
    public void AGroupInUse_IsRefused_AndGetsNoNewMember(string command, string reason)
    {
        Start("fpx");
        PutWhole('b');
        Assert.That(_cluster[1].Call(command), Is.EqualTo("OK"));
        Assert.That(Restore("1,2", ExitCode.CommandFailed), Does.Contain(reason));
        Assert.That(_cluster[2].IsUninitialized, Is.True);
    }

    [TestCase("SET k old", "1 keys. With --replace they are lost", "old")]
    [TestCase("RAFT.SHARDGROUP LINK 10.0.0.3:6379", "have changed meanwhile", "nil")]
    public void AChangeAfterTheChecks_IsNotOverwritten(string command, string reason, string value)
    {
        Start("ane");
        PutWhole('b');
        Assert.That(Restore("1,2", ExitCode.CommandFailed, () =>
        {
            _cluster.RunUntil(() => !_cluster[2].IsUninitialized);
            _cluster.Network.Cut(_tools.Machine.Id, 1);
            Assert.That(_cluster[1].Call(command), Is.EqualTo("OK"));
            _cluster.Network.Heal();
        }), Does.Contain(reason));
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo(value));
    }

    [TestCase(1L << 50, "would need", ExitCode.CommandFailed)]
    [TestCase(64 << 20, "exceed maxmemory", ExitCode.Success)]
    public void TheMemoryThatAFileOfSeveralChunksDeclares_IsChecked(long memory, string message, int exitCode)
    {
        _cluster.Options = "--maxmemory 32mb";
        Start("n");
        PutBackup(Store, 3, ('b', All, Snapshot('b', 3, value: new string('x', 1 << 20), memory: memory)));
        Assert.That(Restore("1", exitCode), Does.Contain(message));
        Assert.That(_cluster[1].IsLoaded, Is.EqualTo(exitCode == ExitCode.Success));
    }

    [Test]
    public void ABadKeyInOneOfTwoGroups_IsNamed_AndCanBeLeftOut([Values('a', 'c')] char bad)
    {
        PutBackup(Store, 3, ('a', "0-8191", FileOf('a')), ('c', "8192-16383", FileOf('c')));

        Assert.That(Run("restore --dry-run", ExitCode.CommandFailed), Does.Contain(BadSnapshots.Named));
        Assert.That(Run($"restore --dry-run --skip-bad-keys {SavedKeys}", ExitCode.Success),
            Does.Contain("loads without those keys"));

        byte[] FileOf(char group) => group == bad ? BadSnapshots.Create(group, 3, 3000) : Snapshot(group, 3);
    }

    [Test]
    public void ABadKey_IsNamed_AndLeftOutOnlyOnRequest()
    {
        Start("n");
        string good = PutBackup(Store, 2, ('b', All, Snapshot('b', 2, value: "older")));
        PutBackup(Store, 3, ('b', All, BadSnapshots.Create('b', 3, 3000)));
        Assert.That(Run("restore --dry-run", ExitCode.CommandFailed), Does.Contain(BadSnapshots.Named));
        Assert.That(Restore("1", ExitCode.CommandFailed),
            Does.Contain(BadSnapshots.Named).And.Contain("--skip-bad-keys").And.Contain(good));
        Assert.That(_cluster[1].IsUninitialized, Is.True);

        const string skip = $"--skip-bad-keys {SavedKeys}";
        Assert.That(Run($"restore --dry-run {skip}", ExitCode.Success), Does.Contain("loads without those keys"));
        Assert.That(Restore($"1 {skip}"), Does.Contain(Directory.GetFiles(_directory["saved"]).Single()));
        Assert.That((_cluster[1].Call("DBSIZE"), _cluster[1].Call("GET k")), Is.EqualTo(("1", "b")));
    }

    [Test]
    public void AStreamThatNeedsRepair_IsRestored()
    {
        Start("f");
        _cluster[1].Call("SET k old");
        PutBackup(Store, 3, ('b', All, BadSnapshots.Build(output =>
        {
            RdbFile.WriteKey(output, "s"u8, RdbType.StreamListPacks2, expiry: -1);
            output.Raw([0, 0, 9, 0, 0, 0, 0, 0, 9]); // no node, and the ids and counts
            output.Raw([1, 1, (byte)'g', 9, 0, 9]); // a group
            output.Raw([1, .. new byte[24], 1, 0]); // its pending entry, and no consumer
        })));

        Restore("1 --replace", ExitCode.Success);

        Assert.That(_cluster[1].Connect().Pipeline("GET k", "TYPE s", "SET k new"),
            Is.EqualTo(["nil", "stream", "OK"]));
    }

    /// <summary>The backup at entry 2 is good, and those at the entries 3 to 5 have failed.</summary>
    [TestCase(3, "", ExitCode.Success, "replayed 4 entries")]
    [TestCase(6, "", ExitCode.CommandFailed, "add --skip-bad-keys")]
    [TestCase(7, "", ExitCode.CommandFailed, "add --skip-bad-keys")]
    [TestCase(6, "--skip-bad-keys", ExitCode.Success, "replayed 1 entries")]
    [LongInGate]
    public void AReplay_PrefersABaseThatLoads_IfItLeadsAsFar(int firstEntry, string option, int exitCode, string text)
    {
        PutBackup(Store, 2, ('a', All, Snapshot('a', 2)));
        for (int index = 3; index <= 5; index++)
        {
            string name = PutBackup(Store, index, ('a', All, BadSnapshots.Create('a', index, index * 1000)));
            File.WriteAllText(_directory[name + BackupName.Failed], "");
        }

        if (firstEntry <= 6)
            PutSegment(Store, 'a', firstEntry, 6);

        string skip = option.Length > 0 ? $" {option} {SavedKeys}" : "";
        Assert.That(Run($"restore --dry-run --until latest{skip}", exitCode),
            Does.Contain(text).And.Contain(BadSnapshots.Named));
    }

    [TestCase("raft-backup", "x", ExitCode.CommandFailed, "does not load")]
    [TestCase("raft-group-version", "1000", ExitCode.Success, "only the checksum of")]
    public void APartThatARestoreIgnores_IsOnlyReportedByADryRun(string field, string value, int exitCode, string text)
    {
        Start("n");
        PutBackup(Store, 3, ('b', All, BadSnapshots.Build(
            output => output.Raw("\0\u0001k\u0001v"u8), extras => extras.Add(field, Encoding.ASCII.GetBytes(value)))));
        Assert.That(Run("restore --dry-run", exitCode), Does.Contain(text).And.Not.Contain("is whole"));
        Restore("1");
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo("v"));
    }

    [Test]
    public void Progress_IsShownInPlaceOnATerminal_AndAPipeKeepsItsLines([Values] bool isOutputATerminal)
    {
        PutBackup(Store, 3, ('b', All, Snapshot('b', 3, value: new string('x', 5 << 20))));
        using StringWriter output = new(), terminal = new();
        ToolContext context = Redis.Server.Program.Tools(TextReader.Null, output) with
        {
            IsTerminal = isOutputATerminal,
            Progress = new ProgressLine(terminal),
        };
        Assert.That(context.Run("restore", ["--dry-run", "--from", _directory.Path]), Is.Zero);
        Assert.That($"{terminal}", Does.Match(@"\(100 %\) *\r +\r$"));
        Assert.That($"{output}".Contains("  checked", StringComparison.Ordinal), Is.EqualTo(!isOutputATerminal));
    }

    [Test]
    public void ABackupLargerThanTheDisk_IsRefused()
    {
        Start("n");
        _cluster[1].FillDisk(freeBytes: 1L << 30);
        RestorePreflight preflight = new(new([[_cluster[1].Address]], NodeAccess.Plain, Replaces: true), _ => { });
        _tools.Start(() => preflight.Check(new(SimulatedTime.Start, [new BackedUpGroup(IdOf('b'), [All], 1L << 60)]),
            new Dictionary<string, long> { [IdOf('b')] = 0 }));
        _tools.Wait();
        Assert.That(_tools.Failure, Does.Contain("of free disk space"));
    }

    [TestCase("1", "b")]
    [TestCase("1 --cluster c", "c")]
    [TestCase("1 --name redis-raft-19700101T000003Z-aaaaaaaa.tar", "a")]
    public void OfSeveralClusters_TheTargetsBackupIsTheDefault(string arguments, string value)
    {
        Start("b");
        PutBackup(Store, 2, ('b', All, Snapshot('b', 2)));
        PutWhole('a');
        PutWhole('c');
        Restore(arguments);
        Assert.That(_cluster[1].Call("GET k"), Is.EqualTo(value));
    }

    /// <summary>The logs lack their beginnings, so that no replay starts.</summary>
    [TestCase("1 --cluster c", "there is no backup of cluster c")]
    [TestCase("1 --before 7", "there are logs of several groups")]
    [TestCase("1 --before 7 --replace", "group bbbbbbbb has no backup or snapshot that is as old as entry 6")]
    public void ATargetsOwnLog_IsChosenOnlyWithReplace(string arguments, string reason)
    {
        Start("b");
        PutSegment(Store, 'a', 4, 8);
        PutSegment(Store, 'b', 4, 8);
        Assert.That(Restore(arguments, ExitCode.CommandFailed), Does.Contain(reason));
    }

    /// <summary>The backup of group a ends with entry 3.</summary>
    [TestCase("n", 'a', 1, 3, null)]
    [TestCase("n", 'a', 1, 4, "lacks later writes.*--until latest --cluster aaaaaaaa")]
    [TestCase("a", 'a', 1, 4, @"lacks later writes.*--until 2027-\S+ --cluster aaaaaaaa")]
    [TestCase("n", 'b', 4, 5, "bbbbbbbb began later.*--until latest --cluster bbbbbbbb")]
    [TestCase("n", 'b', 3, 5, null)]
    [TestCase("b", 'b', 4, 5, null)]
    public void WritesThatTheBackupLacks_AreReported(string node, char group, int first, int last, string? warning)
    {
        Start(node);
        PutWhole('a');
        PutSegment(Store, group, first, last);
        Assert.That(Restore("1").ReplaceLineEndings(" "),
            warning is null ? Does.Not.Contain("WARNING") : Does.Match(warning));
    }

    [Test]
    public void ANodesDirectory_IsASource_ButOneBackupIsNot()
    {
        WriteDirectory(_directory.Path, 'a', 4, 6);
        Assert.That(Run("restore --dry-run --before 6", ExitCode.Success), Does.Contain("replayed 2 entries"));
        string backup = _directory[PutBackup(Store, 3, ('a', All, Snapshot('a', 3)))];
        Assert.That(() => Tool.Run("restore", ["--dry-run", "--before", "6", "--from", backup], TextWriter.Null),
            Throws.InstanceOf<ConfigurationException>().With.Message.Contains("not one backup"));
    }

    [TestCase("restore --dry-run --until latest --before 5", "only one of")]
    [TestCase("restore --dry-run --until latest --name x", "only one of")]
    [TestCase("restore --dry-run --before 5 --name x", "only one of")]
    [TestCase("backup log --newest-first --oldest-first", "only one of")]
    [TestCase("backup log --since 19700101T000002Z --until 19700101T000001Z", "is later than")]
    public void ContradictoryOptions_AreRefused(string line, string reason) => Assert.That(
        () => Run(line, ExitCode.Success), Throws.InstanceOf<ConfigurationException>().With.Message.Contains(reason));

    [TestCase("--cluster a", ExitCode.Success, "APPEND k 2")]
    [TestCase("--cluster a --command del", ExitCode.CommandFailed, "no entry matches")]
    [TestCase("--command append", ExitCode.CommandFailed, "it is damaged")]
    public void ASearchOfTheLog_FailsIfItIsEmptyOrIncomplete(string options, int exitCode, string text)
    {
        PutSegment(Store, 'a', 1, 2);
        File.WriteAllText(_directory[PutSegment(Store, 'b', 1, 2)], "");
        Assert.That(Run($"backup log --retries 0 {options}", exitCode), Does.Contain(text));
    }

    private static void AssertShards(SimulatedNode lower, SimulatedNode upper)
    {
        Assert.That((lower.Call("GET b"), upper.Call("GET a")), Is.EqualTo(("c", "a")));
        Assert.That(new[] { lower, upper }.Select(node => ShardState.Of(node.Server.Context).Table?.Own.Ranges
            .Select(range => $"{range.First}-{range.Last}").Single()), Is.EqualTo(new[] { "0-8191", "8192-16383" }));
    }

    private void PutShards() =>
        PutBackup(Store, 3, ('c', "0-8191", Snapshot('c', 3, "b")), ('a', "8192-16383", Snapshot('a', 3, "a")));

    private void PutWhole(char group) => PutBackup(Store, 3, (group, All, Snapshot(group, 3)));

    private void Start(string nodes)
    {
        foreach (char kind in nodes)
        {
            SimulatedNode node = _cluster.AddNode(), founder = _cluster[nodes.IndexOf(kind) + 1];
            node.Options = kind switch { 'f' or 'p' => "", 's' => "--requirepass secret", _ => "--raft.sharding yes" };
            node.Arguments = kind == 'e' ? ["--raft.slot-config", ""] : [];
            node.ReplaceDisk(kind == 't' ? "REDIS00"u8.ToArray() : null);
            if (kind != 'x')
                node.Start();

            _cluster.RunFor(100);
            if (kind > 'f')
                continue;

            node.Call(node == founder ? $"RAFT.CLUSTER INIT {IdOf(kind)}" : $"RAFT.CLUSTER JOIN {founder.Address}");
            _cluster.RunFor(1000);
        }
    }

    private void RestartWithoutInfo(SimulatedNode node)
    {
        node.Options += " --rename-command INFO hidden";
        node.Restart();
        _cluster.RunFor(1000);
    }

    private string Run(string line, int exitCode)
    {
        Assert.That(Execute(line.Split(' ')), Is.EqualTo(exitCode), _output);
        return _output;
    }

    private string Restore(string arguments, int exitCode = ExitCode.Success, Action? meanwhile = null)
    {
        string[] words = arguments.Split(' ');
        int? result = null;
        _tools.Start(() => result = Execute(["restore", "--password", "", .. words.TakeWhile(IsNodes).Select(nodes =>
            string.Join(',', nodes.Split(',').Select(id => _cluster[id[0] - '0'].Address))),
            .. words.SkipWhile(IsNodes)]));
        meanwhile?.Invoke();
        _tools.Wait();
        Assert.That(result, Is.EqualTo(exitCode), _output);
        return _output;

        static bool IsNodes(string word) => char.IsDigit(word[0]);
    }

    private int Execute(string[] words)
    {
        using StringWriter output = new();
        IEnumerable<string> arguments = words[1..].Select(word => word == SavedKeys ? _directory["saved"] : word);
        int exitCode = Tool.Run(words[0], [.. arguments, "--from", _directory.Path], output);
        _output = $"{output}";
        return exitCode;
    }
}
