using Embedding;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Embedding;

/// <summary>
/// A counter of an earlier release is upgraded to today's assemblies and runtime node by node and rolled back, backups
/// included. The release is built from the repository's history, with its own runtime, and kept for the next run.
/// </summary>
/// <param name="kind">The counter's state machine.</param>
/// <param name="release">The commit of that release.</param>
/// <param name="protocol">Its newest protocol.</param>
/// <param name="runtime">Its major version of .NET.</param>
[Category("Long")]
[TestFixture("typed", Released.Previous, Released.PreviousProtocol, Released.PreviousRuntime)]
[TestFixture("dictionary", Released.Previous, Released.PreviousProtocol, Released.PreviousRuntime,
    Category = "Nightly")]
public sealed class PackageUpgradeTests(string kind, string release, int protocol, int runtime)
{
    // The typed state has a cache, and snapshots are frequent, so that each release reads those of the other.
    private const string TypedProgram = """
        using System.Text.Json;
        using Raft.Storage;

        Ledger ledger = new();
        RaftDictionary<long> map = new(JsonSerializerOptions.Default);
        bool isTyped = File.ReadAllText("kind") == "typed";
        RaftNodeOptions options = new()
        {
            Directory = $"node-{args[0].Split(':')[1]}", Address = args[0], Members = args, SnapshotInterval = 300,
            AllowDowngrade = File.Exists("hold"),
        };
        if (File.Exists("restore"))
            await RaftNode.RestoreAsync(options, File.OpenRead("restore"));

        await using RaftNode<long> node = await RaftNode.StartAsync<long>(options, isTyped ? ledger : map);
        while (Console.ReadLine() is { } line)
        {
            if (line == "runtime")
            {
                Console.WriteLine(Environment.Version.Major);
                continue;
            }

            if (line.EndsWith(".backup"))
            {
                await using FileStream backup = File.Create(line);
                await node.BackupAsync(backup);
            }

            Guid id = Guid.NewGuid();
            if (long.TryParse(line, out long amount))
                await (isTyped ? ledger.ProposeAsync(new(amount), id) : map.SetAsync($"{id}", amount));

            Console.WriteLine(
                isTyped ? await ledger.ReadAsync(book => book.Sum()) : (await map.ListAsync()).Sum(item => item.Value));
        }

        record Deposit(long Amount, DayOfWeek Day = default, int Priority = 3);

        class Book
        {
            private long? _sum;
            public List<Deposit> Deposits { get; set; } = [];
            public long Sum() => _sum ??= Deposits.Sum(deposit => deposit.Amount);
            public void Add(Deposit deposit) => (Deposits, _sum) = ([.. Deposits, deposit], null);
        }

        class Ledger() : RaftStateMachine<Book, Deposit, long>(new(), JsonSerializerOptions.Default)
        {
            protected override long Apply(Deposit command)
            {
                State.Add(command);
                return State.Sum();
            }
        }
        """;

    [Test]
    public async Task ARollingUpgrade_CanBeRolledBack_UntilTheLastNodeIsUpgradedWithoutAllowDowngrade()
    {
        using TemporaryDirectory directory = new();
        await File.WriteAllTextAsync(directory["kind"], kind);
        string old = await BuildEarlierAsync(release);
        string current = EarlierProgram.WithCurrentAssemblies(old, directory["current"]);
        string[] addresses = TestCluster.FreeAddresses(3);
        using CounterProcesses counter = new("dotnet", [old], addresses, directory.Path);
        int sum = 0;
        for (int node = 0; node < 3; node++)
            counter.Start(node);

        AddAtEachNode();
        AssertRestored(from: 0, by: current);
        Restart((0, current), (1, current), (0, old));
        await File.WriteAllTextAsync(directory["hold"], "");
        Restart((0, current), (1, current), (2, current));
        AssertRestored(from: 1, by: old); // while a rollback is possible, it includes the backups
        Restart((0, old), (1, old), (2, old));
        File.Delete(directory["hold"]);
        Restart((0, current), (1, current), (2, current));

        await TestCluster.UntilAsync(() => RequiredProtocol(directory, addresses[2]) == NodeCodec.NewestProtocol);
        if (protocol < NodeCodec.NewestProtocol)
        {
            counter.Kill(2);
            (int exitCode, string output) = await RunAsync(directory.Path, "dotnet", old, addresses[2]);
            Assert.That(exitCode, Is.Not.Zero);
            Assert.That(output, Does.Contain("Start the newer release"));
        }
        else
        {
            Restart((2, old)); // without a new protocol, no upgrade is final
        }

        Restart((2, current));
        AssertRestored(from: 2, by: current);

        void Restart(params (int Node, string Program)[] restarts)
        {
            foreach ((int node, string program) in restarts)
            {
                counter.Start(node, program);
                AddAtEachNode();
            }
        }

        void AssertRestored(int from, string by)
        {
            string target = Directory.CreateDirectory(directory[$"restored-{sum}"]).FullName;
            counter.Ask(from, $"{sum}.backup", $"{sum}");
            File.Move(directory[$"{sum}.backup"], Path.Combine(target, "restore"));
            File.Copy(directory["kind"], Path.Combine(target, "kind"));
            using CounterProcesses restored = new("dotnet", [by], TestCluster.FreeAddresses(1), target);
            restored.Start(0);
            restored.Ask(0, "1", $"{sum + 1}");
        }

        void AddAtEachNode()
        {
            for (int node = 0; node < 3; node++)
            {
                counter.Ask(node, "", $"{sum}");
                counter.Ask(node, "1", $"{++sum}");
            }
        }
    }

    [TestCase(true, TestName = "A node of the earlier release bootstraps a cluster with current nodes")]
    [TestCase(false, TestName = "A current node bootstraps a cluster with nodes of the earlier release")]
    public async Task NodesOfBothReleases_FormACluster(bool isFirstOld)
    {
        using TemporaryDirectory directory = new();
        await File.WriteAllTextAsync(directory["kind"], kind);
        string old = await BuildEarlierAsync(release);
        string current = EarlierProgram.WithCurrentAssemblies(old, directory["current"]);
        using CounterProcesses counter = new("dotnet", [old], TestCluster.FreeAddresses(3), directory.Path);
        for (int node = 0; node < 3; node++)
            counter.Start(node, node == 0 == isFirstOld ? old : current);

        for (int node = 0; node < 3; node++)
        {
            counter.Ask(node, "", $"{node}");
            counter.Ask(node, "1", $"{node + 1}");
        }

        counter.Ask(isFirstOld ? 0 : 1, "runtime", $"{runtime}");
        counter.Ask(isFirstOld ? 1 : 0, "runtime", $"{Environment.Version.Major}");
    }

    [Test]
    public async Task AClusterThatAllowsADowngradeToProtocol9_IsUpgradedWithoutAStop_OnceItNoLongerDoes()
    {
        using TemporaryDirectory directory = new();
        await File.WriteAllTextAsync(directory["kind"], kind);
        await File.WriteAllTextAsync(directory["hold"], "");
        string old = await BuildEarlierAsync(Released.V0150);
        string current = EarlierProgram.WithCurrentAssemblies(old, directory["current"]);
        string[] addresses = TestCluster.FreeAddresses(3);
        using CounterProcesses counter = new("dotnet", [old], addresses, directory.Path);
        for (int node = 0; node < 3; node++)
            counter.Start(node);

        counter.Ask(2, "1", "1");
        Assert.That(RequiredProtocol(directory, addresses[2]), Is.EqualTo(9));
        File.Delete(directory["hold"]);
        int sum = 1;
        foreach (string program in (string[])[old, current])
        {
            for (int node = 0; node < 3; node++)
            {
                counter.Start(node, program);
                counter.Ask(node, "", $"{sum}");
                counter.Ask(node, "1", $"{++sum}");
            }

            await TestCluster.UntilAsync(() => addresses.All(address => RequiredProtocol(directory, address) >= 10));
        }
    }

    [TestCase(Released.V0150, true)]
    [TestCase(Released.V0140, false)]
    public async Task AClusterAtProtocol9_LeavesOutAnUpgradedNode_UntilTheOthersAreUpgradedToo(
        string commit, bool allowsDowngrade)
    {
        using TemporaryDirectory directory = new();
        await File.WriteAllTextAsync(directory["kind"], kind);
        if (allowsDowngrade)
            await File.WriteAllTextAsync(directory["hold"], "");

        string old = await BuildEarlierAsync(commit);
        string current = EarlierProgram.WithCurrentAssemblies(old, directory["current"]);
        string[] addresses = TestCluster.FreeAddresses(3);
        using CounterProcesses counter = new("dotnet", [old], addresses, directory.Path)
        {
            // The nodes are killed, so nothing can check a typed state's replay on another runtime.
            AcceptsRuntime = kind == "typed" && commit == Released.V0140,
        };
        for (int node = 0; node < 3; node++)
            counter.Start(node);

        counter.Ask(2, "5", "5");
        counter.Kill(2);
        using (TemporaryDirectory copy = new())
        using (LogLines log = new())
        {
            // The program has no logger. So a node runs here, on a copy, because it has another state machine.
            foreach (string file in Directory.GetFiles(directory[$"node-{addresses[2].Split(':')[1]}"]))
                File.Copy(file, copy[Path.GetFileName(file)]);

            RaftNodeOptions options = new()
            {
                Directory = copy.Path,
                Address = addresses[2],
                Members = addresses,
                LoggerFactory = log,
                AcceptedRuntime = $"{Environment.Version.Major}",
            };
            await using RaftNode<byte[]> upgraded = await RaftNode.StartAsync(options, new ScriptedMachine());
            await log.SeenAsync("it speaks protocol 9, and this cluster requires protocol 10. Restart it with this");
            counter.Ask(0, "1", "6");
            Assert.That(upgraded.Status!.Leader, Is.Zero);
        }

        counter.Start(2, current);
        counter.Ask(1, "", "6");
        counter.Kill(0);
        counter.Kill(1);
        counter.Start(0, current);
        counter.Start(1, current);

        for (int node = 0; node < 3; node++)
            counter.Ask(node, "1", $"{node + 7}");
    }

    /// <summary>Reads a copy, because the running node has locked its directory.</summary>
    private static int RequiredProtocol(TemporaryDirectory directory, string address)
    {
        using TemporaryDirectory copy = new();
        string metadata = Path.Combine(directory[$"node-{address.Split(':')[1]}"], MetadataFile.FileName);
        File.Copy(metadata, copy[MetadataFile.FileName]);
        using ReplicaFiles files = new RaftNodeOptions { Directory = copy.Path, Address = "node:1" }.OpenFiles();
        return files.Identity.RequiredProtocol;
    }

    private static Task<string> BuildEarlierAsync(string commit) => EarlierProgram.BuildAsync(commit, TypedProgram);

    private static Task<(int ExitCode, string Output)> RunAsync(string directory, params string[] command) =>
        ExternalProcess.RunAsync(
            new(command[0], command[1..]) { WorkingDirectory = directory }, TimeSpan.FromMinutes(5));
}
