using System.Net;
using System.Net.Sockets;
using Embedding;
using NUnit.Framework;
using Raft.Core.Tests.Packages;
using Raft.Storage;

namespace Raft.Core.Tests.Embedding;

/// <summary>Builds the projects of docs/examples in one go, and runs each in a test named after it.</summary>
[Category("Long")]
public sealed class ExampleTests
{
    private static readonly string Examples = Path.Combine(SourceTree.Root, "docs", "examples");

    /// <summary>The libraries are neither restored nor built again, because other tests are using them.</summary>
    [OneTimeSetUp]
    public Task BuildAsync() => DotNetCli.RunInSourcesAsync(
        Examples, "dotnet", "build", "-c", DotNetCli.Configuration, "--no-dependencies", "-p:RestoreRecursive=false");

    [Test]
    public async Task ThreeServers_DropsTheIsolatedLeadersCommand_AndPrintsWhatTheManualShows()
    {
        string output = await DotNetCli.RunInSourcesAsync(Examples, "dotnet", ProgramOf("ThreeServers"));

        string page = await File.ReadAllTextAsync(Path.Combine(Examples, "..", "raft-core.md"));
        string shown = page.ReplaceLineEndings("\n").Split("```text\n")[1].Split("```")[0];
        Assert.That(output.ReplaceLineEndings("\n"), Does.Contain(shown));
        for (int id = 1; id <= 3; id++)
            Assert.That(output, Does.Contain($"n{id} has applied x=1, x=3"));
    }

    [Test]
    public void ThreeCallbacks_LosesNoWrite_WhenTheLeaderAndThenAllNodesAreKilled() => Check((addresses, directory) =>
        ThreeCallbacksProcesses.Check(ProgramOf("ThreeCallbacks"), addresses, directory));

    [Test]
    public void ThreeCallbacks_ReplacesANode_StopsItsLeader_AndRecoversFromOneSurvivor()
    {
        using TemporaryDirectory directory = new();
        ThreeCallbacksProcesses.CheckOperations(
            ProgramOf("ThreeCallbacks"), TestCluster.FreeAddresses(5), directory.Path);
    }

    [Test]
    public void ThreeCallbacks_ReplacesAConnection_ThatIsSilentOrClosed() => Check((addresses, directory) =>
        ThreeCallbacksProcesses.CheckConnections(ProgramOf("ThreeCallbacks"), addresses, directory));

    [Test]
    public void ThreeCallbacks_GoesOn_WhenAllAddressesHaveChanged()
    {
        using TemporaryDirectory directory = new();
        ThreeCallbacksProcesses.CheckMove(ProgramOf("ThreeCallbacks"), TestCluster.FreeAddresses(6), directory.Path);
    }

    [Test]
    public async Task KeyValueStore_LosesNoWrite_WhenItsNodesAreKilledInTurn()
    {
        using TemporaryDirectory directory = new();
        await KeyValueProcesses.CheckAsync(ProgramOf("KeyValueStore"), directory.Path);
    }

    [Test]
    public void KeyValueStore_CompletesABootstrapOfWhichOnlyTheTermReachedTheDisk()
    {
        using TemporaryDirectory directory = new();
        string data = directory["key-value"];
        using (DataDirectory disk = DataDirectory.Open(Path.Combine(data, "node-1"), new PosixDisk()))
        using (MetadataFile metadata = MetadataFile.Open(disk))
            metadata.Save(metadata.Current with { Term = 2, VotedFor = 1 });

        File.WriteAllText(Path.Combine(data, "forming"), "");
        using ExampleProcess example = new(ProgramOf("KeyValueStore"), TestCluster.FreeAddresses(3), directory.Path);
        example.Expect("Ready");
        example.AskUntil("set color blue", "OK"); // an election on a busy machine leaves a write's fate unknown
    }

    [Test]
    public void SeatBooking_KeepsABooking_WhenTheLeaderIsKilled() => Check((addresses, directory) =>
    {
        using ExampleProcess first = Start(0), second = Start(1), third = Start(2);
        second.AskUntil("A1", "free");
        second.Ask("A1 ann", "A1 is booked.");
        third.Ask("A1 bob", "A1 is taken.");
        third.Ask("A2 ann", "A2 is booked.");
        second.Ask("A3 ann", "ann has two seats already.");
        first.Terminate(); // the bootstrap node, which leads
        third.AskUntil("A1", "ann");

        ExampleProcess Start(int node) =>
            new(ProgramOf("SeatBooking"), [.. addresses[node..], .. addresses[..node]], directory);
    });

    [Test]
    public void SeatStateMachine_KeepsABooking_WhenTheLeaderIsKilled() => Check((addresses, directory) =>
    {
        using ExampleProcess first = Start(0), second = Start(1), third = Start(2);
        second.AskUntil("A1", "free");
        second.Ask("A1 ann", "1 booked");
        third.Ask("A1 bob", "A1 is taken.");
        first.Terminate(); // the bootstrap node, which leads
        third.AskUntil("A1", "ann");

        ExampleProcess Start(int node) =>
            new(ProgramOf("SeatStateMachine"), [.. addresses[node..], .. addresses[..node]], directory);
    });

    [Test]
    public async Task Bank_KeepsItsMoney_AndFinishesEachJobOnce_ThroughKillsAndANewFee()
    {
        using TemporaryDirectory directory = new();
        await BankProcesses.CheckAsync(ProgramOf("Bank"), TestCluster.FreeAddresses(6), directory.Path);
    }

    [Test]
    public async Task Tickets_KeepsItsLoginCacheEventsAndJobs_WhenANodeIsKilled()
    {
        using TemporaryDirectory directory = new();
        await TicketProcesses.CheckAsync(ProgramOf("Tickets"), TestCluster.FreeAddresses(6), directory.Path);
    }

    [Test]
    public void NetworkCounter_LosesNoWrite_WhenANodeIsKilled() => Check((addresses, directory) =>
        CounterProcesses.Check("dotnet", [ProgramOf("NetworkCounter")], addresses, directory));

    [Test]
    public void SqliteCounter_LosesNoWrite_WhenANodeIsKilled() => Check((addresses, directory) =>
        CounterProcesses.Check("dotnet", [ProgramOf("SqliteCounter")], addresses, directory));

    [Test]
    public void LeaderElection_MovesTheWork_WhenTheLeaderIsKilled() => Check((addresses, directory) =>
        HostedProcesses.CheckElection(["dotnet", ProgramOf("LeaderElection")], addresses, directory));

    [Test]
    public void JobScheduler_RunsItsJobs_WhenTheLeaderIsKilled() => Check((addresses, directory) =>
        HostedProcesses.CheckScheduler(["dotnet", ProgramOf("JobScheduler")], addresses, directory));

    [Test]
    public async Task ConfigurationService_ReportsEveryChange_WhenANodeIsKilled()
    {
        using TemporaryDirectory directory = new();
        await ConfigurationProcesses.CheckAsync(
            "dotnet", [ProgramOf("ConfigurationService")], TestCluster.FreeAddresses(6), directory.Path);
    }

    [Test]
    public async Task SharedPortService_SurvivesAKilledLeader()
    {
        using TemporaryDirectory directory = new();
        await SharedPortProcesses.CheckAsync(
            [ProgramOf("SharedPortService")], TestCluster.FreeAddresses(3), directory.Path);
    }

    [Test]
    public async Task ReplicaCounter_ResumesFromItsSnapshotAndLog()
    {
        using TemporaryDirectory directory = new();
        string[] command = ["dotnet", ProgramOf("ReplicaCounter")];
        Assert.That(await DotNetCli.RunInSourcesAsync(directory.Path, [.. command, "bootstrap"]), Does.Match(@"^7\s"));
        Assert.That(await DotNetCli.RunInSourcesAsync(directory.Path, command), Does.Match(@"^14\s"));
    }

    [Test]
    public async Task ExplicitSchema_ResumesFromItsSnapshot()
    {
        using TemporaryDirectory directory = new();
        string[] command = ["dotnet", ProgramOf("ExplicitSchema"), .. TestCluster.FreeAddresses(1)];
        Assert.That(await DotNetCli.RunInSourcesAsync(directory.Path, command), Does.StartWith("5 bolts"));
        Assert.That(await DotNetCli.RunInSourcesAsync(directory.Path, command), Does.StartWith("10 bolts"));
    }

    [Test]
    public void LockService_FreesALockOnTime_WhenTheLeaderIsKilled() => Check((addresses, directory) =>
    {
        using ExampleProcess first = Start(0), second = Start(1), third = Start(2);
        string fence = first.Ask("lock door 30", "held with the fence ");
        third.Ask("lock door 1", "busy");
        first.Terminate(); // the bootstrap node, which leads
        string next = third.Ask("lock door 30", "held with the fence ");
        Assert.That(long.Parse(next, provider: null), Is.GreaterThan(long.Parse(fence, provider: null)));
        second.Ask("lock door 1", "busy");
        third.Ask("unlock door", "released");
        second.Ask("lock door 30", "held with the fence ");

        ExampleProcess Start(int node) => new(
            ProgramOf("LockService"), [addresses[node], .. addresses.Where(one => one != addresses[node])], directory);
    });

    /// <summary>A start that fails, one that is ended by SIGTERM, and one that finds the data of that run.</summary>
    [TestCaseSource(typeof(ExampleSession), nameof(ExampleSession.Names))]
    [Category("Nightly")]
    public void AnExample_SurvivesABusyPortAndARestart(string name)
    {
        using TemporaryDirectory directory = new();
        string[] addresses = TestCluster.FreeAddresses(3);
        ExampleSession session = ExampleSession.Of(name, addresses);
        foreach (string address in addresses[..session.Ports])
        {
            using TcpListener other = new(IPEndPoint.Parse(address));
            other.Start();
            using ExampleProcess refused = new(ProgramOf(name), session.Arguments, directory.Path);
            Assert.That(refused.WaitForExit(), Is.EqualTo(1), refused.Output);
            Assert.That(refused.Output, Does.Contain(address).And.Not.Contain("Unhandled"));
        }

        foreach (Action<ExampleProcess> use in (Action<ExampleProcess>[])[session.First, session.Again])
        {
            using ExampleProcess example = new(ProgramOf(name), session.Arguments, directory.Path);
            use(example);
            example.Terminate();
            Assert.That(example.Output, Does.Contain(session.Hint).And.Not.Contain("Unhandled"));
        }
    }

    [Test]
    public void VersionedJobs_ChangesItsRules_AndKeepsItsHistory() => Check((addresses, directory) =>
    {
        string program = ProgramOf("VersionedJobs");
        using CounterProcesses jobs = new("dotnet", [program], addresses[..1], directory);
        jobs.Start(0, program, "--hold");
        jobs.Ask(0, "wash", "1 listed");
        jobs.Ask(0, "wash", "2 listed");
        jobs.Ask(0, "clear", "Not all nodes can clear the list yet.");
        jobs.Start(0);
        jobs.Ask(0, "wash", "2 listed");
        jobs.Ask(0, "", "version 2: wash, wash");
        jobs.Ask(0, new string('a', 21), "The name is too long.");
        jobs.Ask(0, "retire", "The oldest version in use is 2.");
        jobs.Ask(0, "clear", "0 listed");
    });

    private static string ProgramOf(string name) =>
        Path.Combine(Examples, name, "bin", DotNetCli.Configuration, "net11.0", $"{name}.dll");

    private static void Check(Action<string[], string> scenario)
    {
        using TemporaryDirectory directory = new();
        Assert.That(() => scenario(TestCluster.FreeAddresses(3), directory.Path), Throws.Nothing);
    }
}
