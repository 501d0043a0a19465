using System.Text;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Protocol;
using Redis.Server.Replica;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Tools;

/// <summary>The tools skip and recover, on the files of a simulated node that has died in its last entry.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class StoppedNodeTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly Dictionary<string, byte[]> _files = [];
    private long _index;
    private string _aside = "";

    [SetUp]
    public void CopyFiles()
    {
        // The node ran years ago, so that its keys have expired by the real clock.
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = 1, Options = $"{FatalEntries.Options} --raft.clock-offset -500000000000" });
        SimulatedNode node = cluster[1];
        node.Call("EVAL 'for i = 1, 500 do redis.call(\"SET\", i, 1, \"PX\", 100) end' 0");
        node.Call("SET kept 1");
        (_index, _aside) = (node.LastIndex + 1, _directory[$"before-recovery-{node.Server.Host.Self.ClusterId[..8]}"]);
        node.Connect().Send("SET fatal:throw x");
        cluster.RunUntil(() => node.HasDiedInEntry);
        foreach (string path in node.Disk.Paths)
            Write(Path.GetFileName(path), node.Disk[path].Content());

        Write("raft.applying", node.MarkFile);
    }

    public void Dispose() => _directory.Dispose();

    [TestCase(-1, false, "has applied it")]
    [TestCase(1, true, "has no entry")]
    public void Skip_OfAnAppliedOrMissingEntry_IsRefused(int distance, bool isForced, string reason)
    {
        Assert.That(Run(ExitCode.CommandFailed, $"skip {_index + distance}{(isForced ? " --force" : "")}"),
            Does.Contain(reason));
        Assert.That(_directory[EntryHolds.FileName], Does.Not.Exist);
    }

    [Test]
    public void Skip_OfNoIndex_IsRefused([Values("0", "x")] string index) =>
        Assert.Throws<ConfigurationException>(() => Run(ExitCode.BadOptions, $"skip {index}"));

    [Test]
    public void Skip_WithoutExactlyOneLog_IsRefused()
    {
        Assert.That(Tool.Run("skip", ["1", "--dir", _directory["no"]], TextWriter.Null),
            Is.EqualTo(ExitCode.CommandFailed));
        string segment = _files.Keys.First(name => name.StartsWith("redisraft.db.", StringComparison.Ordinal));
        Write($"other{Path.GetExtension(segment)}", _files[segment]);
        Assert.That(Run(ExitCode.CommandFailed, $"skip {_index}"), Does.Contain("not exactly one log"));
    }

    [TestCase(0, "", "its request 1", "kept", "fatal:throw")]
    [TestCase(-1, " --force", "the whole entry", "fatal:throw", "kept")]
    public void Recover_LeavesOutWhatIsSkipped(int distance, string force, string subject, string stays, string goes)
    {
        Assert.That(Run(ExitCode.Success, $"skip {_index + distance}{force}"), Does.Contain($"they skip {subject},"));
        Assert.That(Run(ExitCode.Success, "recover", typed: "recover"), Does.Contain("alone, at 10.0.0.1:6379."));
        Assert.That(File.ReadAllText(_directory["dump.rdb"], Encoding.Latin1),
            Does.Contain(stays).And.Not.Contain(goes));
    }

    /// <summary>A running node would move to this machine's address, and remove the keys that have expired.</summary>
    [Test]
    public async Task TheNodeThatRecoverOpens_ProposesNothing()
    {
        Run(ExitCode.Success, $"skip {_index}");
        using IsolatedNode node = new(CommandLine.Parse(ModuleList.All, ["--dir", _directory.Path], TextReader.Null));
        TaskCompletionSource hasLed = new(TaskCreationOptions.RunContinuationsAsynchronously);
        long? leadsSince = null;
        node.Replica.Ticked += () =>
        {
            // A leader checks the addresses at a tick, twice a second.
            leadsSince ??= node.AppliedIndex > _index ? Environment.TickCount64 : null;
            if (Environment.TickCount64 - leadsSince > 600)
                hasLed.TrySetResult();
        };
        await node.OpenAsync();
        await hasLed.Task.WaitAsync(TimeSpan.FromSeconds(30));

        Assert.That(node.Status!.Configuration.Members.Single().Address, Is.EqualTo("10.0.0.1:6379"));
        Assert.That(node.AppliedIndex, Is.EqualTo(_index + 1), "only the no-op of its term");
    }

    [Test]
    public void Recover_WithoutConfirmation_ChangesNothing([Values("", "yes")] string typed)
    {
        Assert.That(Run(ExitCode.CommandFailed, "recover", typed), Does.Contain("Nothing was changed."));
        AssertUnchanged(_directory.Path, _files.Keys);
    }

    [Test]
    public void Recover_AfterAnInterruptedOne_UsesNoneOfItsFiles_AndKeepsThoseThatItSetAside()
    {
        Directory.CreateDirectory(_aside);
        File.WriteAllText(Path.Combine(Directory.CreateDirectory(_directory["recovering"]).FullName, "dump.rdb"), "x");
        File.WriteAllLines(_directory["node.conf"],
            [$"dir {ConfigTokenizer.Quote(_directory.Path)}", "raft.addr 127.0.0.1:7001"]);
        using StringWriter output = new();

        Assert.That(Tool.Run("recover", [_directory["node.conf"], "--yes"], output), Is.Zero, $"{output}");

        Assert.That($"{output}", Does.Contain("alone, at 127.0.0.1:7001.").And.Not.Contain("WARNING"));
        Assert.That(Directory.GetFiles(_aside), Is.Empty);
        AssertUnchanged($"{_aside}-2", _files.Keys.Where(IsLogOrMetadata));
    }

    [Test]
    [LongInGate]
    public void Recover_KilledAtAnyChangeOfTheDirectory_CanBeRepeated()
    {
        Run(ExitCode.Success, $"skip {_index}");
        Write(EntryHolds.FileName, File.ReadAllBytes(_directory[EntryHolds.FileName]));
        int change = 0;
        while (IsKilledAt(++change))
        {
            // The second run is killed while it undoes the first, or else later.
            Assert.That(IsKilledAt((change + 1) / 2), $"change {change}");
            AssertRepeatable();
            Directory.Delete(_directory.Path, recursive: true);
            Directory.CreateDirectory(_directory.Path);
            _files.ToList().ForEach(file => Write(file.Key, file.Value));
        }

        Assert.That(change, Is.GreaterThan(8));
    }

    [Test]
    public void Recover_KilledBetweenItsJournalAndItsFirstMove_KeepsTheSurvivorsFiles()
    {
        Run(ExitCode.Success, $"skip {_index}");
        string journal = Path.Combine(_directory.Path, RecoverySwap.ScratchName, "journal");
        Assert.That(IsKilledWhen(() => File.Exists(journal)));
        AssertUnchanged(_directory.Path, _files.Keys);

        AssertRepeatable();
    }

    [Test]
    public void AfterAKilledRecover_NoNodeStarts_UntilItIsRepeatedOrDeclined([Values] bool isRepeated)
    {
        Run(ExitCode.Success, $"skip {_index}");
        Assert.That(IsKilledAt(7));
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--dir", _directory.Path], TextReader.Null);

        Assert.That(() => NodeFiles.Open(options), Throws.Exception.Message.Contains("Run recover again"));
        using StringWriter output = new();
        Assert.That(Tool.Run("log", ["verify", _directory.Path], output), Is.EqualTo(ExitCode.DataDamaged));
        Assert.That($"{output}", Does.Contain("Run recover again"));

        if (isRepeated)
        {
            AssertRepeatable();
        }
        else
        {
            Run(ExitCode.CommandFailed, "recover");
            AssertUnchanged(_directory.Path, _files.Keys);
            Assert.That(Directory.GetDirectories(_directory.Path), Is.Empty);
        }

        NodeFiles.Open(options).Dispose();
    }

    [Test]
    public void Recover_LeavesNoUnusedSegmentOfTheOldLog()
    {
        string[] unused = ["redisraft.db.0000000007.spare", "redisraft.db.0000000009.tmp"];
        Run(ExitCode.Success, $"skip {_index}");
        Array.ForEach(unused, name => Write(name, []));

        Run(ExitCode.Success, "recover --yes");

        Assert.That(unused.Where(name => File.Exists(_directory[name])), Is.Empty);
        AssertUnchanged(_aside, unused);
    }

    [Test]
    public void Recover_WithoutACluster_IsRefused()
    {
        Array.ForEach(Directory.GetFiles(_directory.Path), File.Delete);
        Assert.That(Run(ExitCode.CommandFailed, "recover --yes"), Does.StartWith("There is no cluster data"));
    }

    [Test]
    public void ADirectoryThatCannotBeUsed_HasItsExitCode([Values("skip 1 --force", "recover --yes")] string line,
        [Values(ExitCode.DirectoryLocked, ExitCode.DataDamaged, ExitCode.DirectoryUnusable)] int code)
    {
        File.Delete(_directory["raft.lock"]);
        _files.Remove("raft.lock");
        using DataDirectory? running =
            code == ExitCode.DirectoryLocked ? DataDirectory.Open(_directory.Path, new PosixDisk()) : null;
        if (code == ExitCode.DataDamaged)
            _files.Keys.ToList().ForEach(name => Write(name, new byte[_files[name].Length]));
        else if (code == ExitCode.DirectoryUnusable)
            Directory.CreateDirectory(_directory["raft.lock"]);

        Run(code, line);
        AssertUnchanged(_directory.Path, _files.Keys);
    }

    private static bool IsLogOrMetadata(string name) =>
        name == "raft.meta" || name.StartsWith("redisraft.db.", StringComparison.Ordinal);

    private bool IsKilledAt(int change) => IsKilledWhen(() => --change <= 0);

    private bool IsKilledWhen(Func<bool> isDue)
    {
        ToolContext context = Redis.Server.Program.Tools(TextReader.Null, TextWriter.Null);
        try
        {
            context = context with { Disk = new KillingDisk(isDue) };
            Assert.That(context.Run("recover", ["--yes", "--dir", _directory.Path]), Is.Zero);
            return false;
        }
        catch (OperationCanceledException)
        {
            return true;
        }
    }

    private void AssertRepeatable()
    {
        Run(ExitCode.Success, "recover --yes");
        Assert.That(File.ReadAllText(_directory["dump.rdb"], Encoding.Latin1),
            Does.Contain("kept").And.Not.Contain("fatal:throw"));
        Assert.That(Tool.Run("log", ["verify", _directory.Path], TextWriter.Null), Is.Zero);
        Assert.That(Directory.GetDirectories(_directory.Path), Is.EqualTo((string[])[_aside]));
        AssertUnchanged(_aside, _files.Keys.Where(IsLogOrMetadata));
    }

    private void Write(string name, byte[] content) => File.WriteAllBytes(_directory[name], _files[name] = content);

    private void AssertUnchanged(string directory, IEnumerable<string> names)
    {
        foreach (string name in names)
            Assert.That(File.ReadAllBytes(Path.Combine(directory, name)), Is.EqualTo(_files[name]), name);
    }

    private string Run(int code, string line, string typed = "")
    {
        using StringReader input = new(typed);
        using StringWriter output = new();
        string[] words = [.. line.Split(' '), "--dir", _directory.Path];
        Assert.That(Redis.Server.Program.Tools(input, output).Run(words[0], words[1..]), Is.EqualTo(code), $"{output}");
        return $"{output}";
    }

    /// <summary>The real disk, for a process that may be killed just before each change of a name.</summary>
    private sealed class KillingDisk(Func<bool> isDue) : IDisk
    {
        private readonly PosixDisk _disk = new();

        private PosixDisk Changing => isDue() ? throw new OperationCanceledException() : _disk;

        public bool Exists(string path) => _disk.Exists(path);

        public void CreateDirectory(string path) => (Directory.Exists(path) ? _disk : Changing).CreateDirectory(path);

        public IReadOnlyList<string> List(string directory) => _disk.List(directory);

        public IDiskFile Open(string path, DiskOpen how) => Changing.Open(path, how);

        public void Rename(string from, string to) => Changing.Rename(from, to);

        public void Delete(string path) => Changing.Delete(path);

        public void SyncDirectory(string path) => _disk.SyncDirectory(path);

        public IDisposable? Lock(string path) => _disk.Lock(path);
    }
}
