using System.Text.Json;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Core.Tests.Storage.Membership;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Deploys that change what a command does. Each command records the version in force.</summary>
[Category("Threads")]
public sealed class ApplicationVersionTests
{
    private const string Refusal = "version 2 is active .* ApplicationVersion is 1";

    private Recorder[] _machines = null!;
    private LogLines _log = null!;

    [SetUp]
    public void Prepare() => (_machines, _log) = (new Recorder[4], new LogLines());

    [TearDown]
    public void CleanUp() => _log.Dispose();

    [Test]
    public async Task ANewCluster_BeginsWithItsVersion([Values(1, 3)] int nodes, [Values(0, 4)] int offer)
    {
        await using RaftTestCluster<int> cluster = await StartAsync(nodes, offer);
        Assert.That(await _machines[nodes - 1].ProposeAsync(0), Is.EqualTo(offer));
        Assert.That(cluster[nodes - 1].ActiveVersion, Is.EqualTo(offer));
    }

    [Test]
    public async Task ASingleNode_RaisesTheVersionBeforeItsFirstCommand_AndWatchersSeeOnlyCommands()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1, offer: 0);
        await _machines[0].ProposeAsync(0);
        await DeployAsync(cluster, 0, 2, waits: false);
        IAsyncEnumerable<AppliedEntry<int>> entries = cluster[0].Watch();
        Assert.That(await _machines[0].ProposeAsync(0), Is.EqualTo(2));
        await foreach (AppliedEntry<int> applied in entries)
        {
            Assert.That(TokenEntry.VersionOf(applied.Entry.Payload.Span), Is.Null);
            if (applied.Result == 2)
                break;
        }
    }

    [Test]
    public async Task TheVersion_RisesWithTheLastMember_AndEveryReplayAndSnapshotAgrees()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(3, offer: 1);
        foreach ((int node, int offer) in ((int, int)[])[(0, 2), (1, 3), (0, 1), (0, 2)])
        {
            await DeployAsync(cluster, node, offer);
            Assert.That(await _machines[node].ProposeAsync(0), Is.EqualTo(1));
        }

        await cluster[0].TakeSnapshotAsync();
        await DeployAsync(cluster, 2, 2);
        await UntilActiveAsync(cluster, 2);
        Assert.That(await _machines[2].ProposeAsync(0), Is.EqualTo(2));
        await cluster[1].TakeSnapshotAsync();
        for (int node = 0; node < 3; node++)
        {
            await cluster.StopAsync(node);
            await cluster.StartAsync(node);
            Assert.That(await HistoryAsync(node), Is.EqualTo("1 1 1 1 2"));
            Assert.That(cluster[node].ActiveVersion, Is.EqualTo(2));
        }
    }

    [Test]
    [LongInGate]
    public async Task AMemberThatIsDown_HoldsTheVersionBack_UntilItIsRemoved()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(3, offer: 1);
        await DeployAsync(cluster, 2, 2);
        await DeployAsync(cluster, 1, 2);
        int down = cluster[2].NodeId;
        await cluster.StopAsync(2);
        await DeployAsync(cluster, 0, 2);
        await _log.SeenAsync($"version 2 waits until node {down} answers");
        Assert.That(await _machines[0].ProposeAsync(0), Is.EqualTo(1));

        await cluster[0].RemoveAsync(down);
        await TestCluster.UntilAsync(() => cluster[0].ActiveVersion == 2 && cluster[1].ActiveVersion == 2);
    }

    [Test]
    [LongInGate]
    public async Task ALearnerCounts_AndAWitnessDoesNot()
    {
        string[] addresses = [TwoSites.Primary, TwoSites.Standby, TwoSites.Witness, TwoSites.Reports];
        await using RaftTestCluster<int> cluster = await StartAsync(4, offer: 1, options => TwoSites.Configure(
            options with
            {
                Address = addresses[options.Address[4] - '0'],
                ApplicationVersion = options.Address[4] == '2' ? 0 : 1,
            }));
        await DeployAsync(cluster, 0, 2);
        await DeployAsync(cluster, 1, 2);
        await _log.SeenAsync($"version 2 waits until node {cluster[3].NodeId} offers more than 1");
        Assert.That(await _machines[3].ProposeAsync(0), Is.EqualTo(1));

        await DeployAsync(cluster, 3, 2);
        await TestCluster.UntilAsync(() => cluster[3].ActiveVersion == 2);
        await cluster.StopAsync(2);
        await cluster.StartAsync(2);
        await TestCluster.UntilAsync(() => cluster[2].IsReady);
        Assert.That(cluster[2].ActiveVersion, Is.Zero);
    }

    [Test]
    public async Task ABuildBelowTheVersion_DoesNotStart_AndChangesNoFile([Values] bool hasSnapshot)
    {
        using TemporaryDirectory directory = new();
        await using RaftTestCluster<int> cluster =
            await StartAsync(1, offer: 2, options => options with { Disk = null, Directory = directory.Path });
        await _machines[0].ProposeAsync(0);
        if (hasSnapshot)
            await cluster[0].TakeSnapshotAsync();

        await cluster.StopAsync(0);
        string[] before = Files();
        Assert.That(() => DeployAsync(cluster, 0, 1), Throws.TypeOf<StorageException>().With.Message.Match(Refusal));
        Assert.That(Files(), Is.EqualTo(before));
        await DeployAsync(cluster, 0, 2);
        Assert.That(await HistoryAsync(0), Is.EqualTo("2"));

        string[] Files() => [.. Directory.GetFiles(directory.Path).Order(StringComparer.Ordinal)
            .Where(file => !file.EndsWith(".lock", StringComparison.Ordinal))
            .Select(file => $"{file} {Crc32C.Of(File.ReadAllBytes(file))}")];
    }

    /// <summary>The node's files lack the version, as if it had been rolled back just before the entry.</summary>
    [Test]
    [LongInGate]
    public async Task ABuildThatMissedTheVersion_StopsWhereItMeetsIt([Values] bool byLeadersSnapshot)
    {
        await using RaftTestCluster<int> cluster = await StartAsync(3, offer: 1);
        await DeployAsync(cluster, 0, 2);
        await DeployAsync(cluster, 1, 2);
        await _machines[2].ProposeAsync(0);
        await cluster.StopAsync(2);
        RaftNode<int> leader = cluster[await cluster.LeaderAsync()];
        leader.Member.Step(server =>
        {
            server.Propose(TokenEntry.ForVersion(2), out _);
            server.Replicate();
        });
        Assert.That(await _machines[0].ProposeAsync(0), Is.EqualTo(2));
        for (int node = 0; byLeadersSnapshot && node < 2; node++)
        {
            await HistoryAsync(node);
            Assert.That(await cluster[node].Member.Replica.Snapshots.TakeAsync(keepsTail: false), Is.Null);
        }

        await cluster.StartAsync(2);
        Assert.That(() => cluster[2].Completion.WaitAsync(TimeSpan.FromSeconds(60)),
            Throws.TypeOf<StorageException>().With.Message.Match(Refusal));
        Assert.That(cluster[2].Member.Replica.Snapshots.ReceivedCount, Is.EqualTo(byLeadersSnapshot ? 1 : 0));
        Assert.That(() => DeployAsync(cluster, 2, 1), Throws.TypeOf<StorageException>().With.Message.Match(Refusal));
        await DeployAsync(cluster, 2, 2);
        Assert.That(await HistoryAsync(2), Is.EqualTo("1 2"));
    }

    [Test]
    [LongInGate]
    public async Task ABuildBelowTheVersion_DoesNotJoin_AndOneThatOffersItGetsItWithTheSnapshot()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(3, offer: 2);
        await _machines[0].ProposeAsync(0);
        for (int node = 0; node < 2; node++)
        {
            await HistoryAsync(node);
            Assert.That(await cluster[node].Member.Replica.Snapshots.TakeAsync(keepsTail: false), Is.Null);
        }

        int[] members = [.. cluster[0].Members.Select(member => member.Id)];
        MemoryDisk empty = new();
        await cluster.RestartAsync(2, Create, options => options with { Disk = empty, ApplicationVersion = 1 });
        Assert.That(() => cluster[2].Completion.WaitAsync(TimeSpan.FromSeconds(60)),
            Throws.TypeOf<RaftUnavailableException>().With.Message.Match(Refusal));
        Assert.That(cluster[0].Members.Select(member => member.Id), Is.EqualTo(members));

        await cluster.RestartAsync(2, Create, options => options with { Disk = empty, ApplicationVersion = 3 });
        Assert.That(await HistoryAsync(2), Is.EqualTo("2"));
        Assert.That(await _machines[2].ProposeAsync(0), Is.EqualTo(2));
    }

    [Test]
    public async Task ABackup_KeepsItsVersion()
    {
        using MemoryStream backup = new();
        await using (RaftTestCluster<int> lost = await StartAsync(1, offer: 2))
        {
            await _machines[0].ProposeAsync(0, Guid.AllBitsSet);
            await lost[0].BackupAsync(backup);
        }

        RaftNodeOptions options = new()
        {
            Directory = "/raft",
            Address = "node0:1",
            Disk = new MemoryDisk(),
            Transport = new MemoryNetwork().At("node0:1"),
            ApplicationVersion = 1,
        };
        Assert.That(() => RaftNode.RestoreAsync(options, backup),
            Throws.TypeOf<StorageException>().With.Message.Match(Refusal));
        await RaftNode.RestoreAsync(options with { ApplicationVersion = 2 }, backup);
        Assert.That(() => RaftNode.StartAsync(options, Create(0)),
            Throws.TypeOf<StorageException>().With.Message.Match(Refusal));

        await using RaftNode<int> node = await RaftNode.StartAsync(options with { ApplicationVersion = 3 }, Create(0));
        Assert.That(await _machines[0].ProposeAsync(0, Guid.AllBitsSet), Is.EqualTo(2), "a retry");
        Assert.That(await _machines[0].ProposeAsync(0), Is.EqualTo(3));
    }

    [Test]
    [LongInGate]
    public async Task ADatabase_KeepsItsVersion_AlsoWithoutALeader_AndIsRebuiltAlike()
    {
        Database[] databases = [new(), new(), new()];
        Durable[] machines = new Durable[3];
        Durable Open(int node) => machines[node] = new Durable(databases[node]);
        MemoryDisk disk = new();
        await using RaftTestCluster<int> cluster = await RaftTestCluster.StartAsync(3, Open, options => options with
        {
            ApplicationVersion = 1,
            Disk = options.Address == "node0:1" ? disk : options.Disk,
            LoggerFactory = _log,
        });
        await cluster[0].ProposeAsync(new byte[1]);
        await cluster[0].TakeSnapshotAsync();
        for (int node = 0; node < 3; node++)
        {
            await cluster.RestartAsync(node, Open, options => options with { ApplicationVersion = 2 });
            await cluster[node].ReadAsync(() => 0);
        }

        await UntilActiveAsync(cluster, 2);
        await cluster[0].ProposeAsync(new byte[1]);
        for (int node = 0; node < 3; node++)
            await cluster.StopAsync(node);

        disk.Delete($"/raft/{ReplicaFiles.VersionName}");
        Assert.That(() => cluster.RestartAsync(0, Open), Throws.TypeOf<StorageException>().With.Message.Match(Refusal));
        await cluster.RestartAsync(0, Open, options => options with { ApplicationVersion = 2 });
        Assert.That(await cluster[0].ReadLocalAsync(() => machines[0].ActiveVersion), Is.EqualTo(2));

        databases[1] = new Database();
        await cluster.StartAsync(1);
        for (int node = 0; node < 2; node++)
            Assert.That(await cluster[node].ReadAsync(() => databases[node].History), Is.EqualTo("12"));
    }

    [Test]
    public async Task ADamagedRecordOfTheVersion_StopsNoNode()
    {
        MemoryDisk disk = new();
        await using RaftTestCluster<int> cluster = await StartAsync(1, 2, options => options with { Disk = disk });
        await _machines[0].ProposeAsync(0);
        await cluster.StopAsync(0);
        disk.Open($"/raft/{ReplicaFiles.VersionName}", DiskOpen.Create).Dispose();
        await DeployAsync(cluster, 0, 2);
        Assert.That(await HistoryAsync(0), Is.EqualTo("2"));
        Assert.That(() => DeployAsync(cluster, 0, 1), Throws.TypeOf<StorageException>().With.Message.Match(Refusal));
    }

    [Test]
    [LongInGate]
    public async Task AForgottenBranch_DegradesTheHealthCheck_AndFailsTheTest()
    {
        RaftTestCluster<int> cluster = await StartAsync(3, offer: 1);
        for (int node = 0; node < 3; node++)
        {
            await _machines[node].ProposeAsync(0);
            await cluster[node].TakeSnapshotAsync();
        }

        Assert.That((await HealthAsync(cluster[0])).Status, Is.EqualTo(HealthStatus.Healthy));
        for (int node = 0; node < 3; node++)
        {
            await cluster.RestartAsync(node, one => _machines[one] = new Recorder(forgets: true));
            await HistoryAsync(node);
        }

        HealthCheckResult health = await HealthAsync(cluster[0]);
        for (int attempt = 0; attempt < 100 && health.Status != HealthStatus.Degraded; attempt++)
        {
            await cluster[0].CompareStatesAsync();
            health = await HealthAsync(cluster[0]);
        }

        Assert.That(health.Status, Is.EqualTo(HealthStatus.Degraded));
        Assert.That(health.Description, Does.Match("nodes .* differ"));
        Assert.That(async () => await cluster.DisposeAsync(), Throws.InvalidOperationException);
    }

    [Test]
    public async Task AForgottenBranch_FailsATestOfASingleNode()
    {
        RaftTestCluster<int> cluster = await StartAsync(1, offer: 1);
        await _machines[0].ProposeAsync(0);
        await cluster.RestartAsync(0, node => _machines[node] = new Recorder(forgets: true));
        await HistoryAsync(0);
        Assert.That(async () => await cluster.DisposeAsync(),
            Throws.InvalidOperationException.With.Message.Contains("ActiveVersion"));
    }

    [Test]
    [LongInGate]
    public async Task ABuildWithAnotherTypeOfState_DoesNotSeemToDiffer()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(3, offer: 1);
        await _machines[0].ProposeAsync(0);
        Summer summer = null!;
        await cluster.RestartAsync(2, _ => summer = new Summer());
        await summer.ProposeAsync(0);
        Assert.That((await cluster[2].CompareStatesAsync()).Differing, Is.Empty);
    }

    [Test]
    [LongInGate]
    public async Task ADigestThatIsGivenUp_IsLoggedOnce()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1, offer: 0);
        await _machines[0].ProposeAsync(600_000);
        for (int round = 0; round < 2; round++)
            Assert.That((await cluster[0].CompareStatesAsync()).Outcome, Is.EqualTo(ComparisonOutcome.Inconclusive));

        Assert.That(_log.Lines, Has.One.Match("CaptureJsonDigest gives no digest.*1 MiB"));
    }

    private static Task UntilActiveAsync(RaftTestCluster<int> cluster, int version) => TestCluster.UntilAsync(
        () => Enumerable.Range(0, cluster.Count).All(node => cluster[node].ActiveVersion == version));

    private static Task<HealthCheckResult> HealthAsync(RaftNode<int> node)
    {
        RaftHealthCheck<int> check = new(node);
        return check.CheckHealthAsync(new HealthCheckContext { Registration = new("ready", check, null, null) });
    }

    private Recorder Create(int node) => _machines[node] = new Recorder();

    private Task<RaftTestCluster<int>> StartAsync(
        int nodes, int offer, Func<RaftNodeOptions, RaftNodeOptions>? more = null) =>
        RaftTestCluster.StartAsync(nodes, Create, options => (more ?? (same => same))(
            options with { ApplicationVersion = offer, LoggerFactory = _log, Timeout = TimeSpan.FromSeconds(60) }));

    private async Task DeployAsync(RaftTestCluster<int> cluster, int node, int offer, bool waits = true)
    {
        await cluster.RestartAsync(node, Create, options => options with { ApplicationVersion = offer });
        if (waits)
            await HistoryAsync(node);
    }

    private Task<string> HistoryAsync(int node) => _machines[node].ReadAsync(history => string.Join(' ', history));

    /// <summary>A command says how many more times it is recorded.</summary>
    private sealed class Recorder(bool forgets = false)
        : RaftStateMachine<List<int>, int, int>([], JsonSerializerOptions.Default)
    {
        protected override int Apply(int command)
        {
            State.AddRange(Enumerable.Repeat(forgets ? 9 : ActiveVersion, command + 1));
            return ActiveVersion;
        }

        protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();
    }

    private sealed class Summer() : RaftStateMachine<int, int, int>(0, JsonSerializerOptions.Default)
    {
        protected override int Apply(int command) => State += ActiveVersion;

        protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();
    }

    private sealed class Database
    {
        public string History { get; set; } = "";

        public string? Checkpoint { get; set; }
    }

    private sealed class Durable(Database database) : IDurableStateMachine<int>
    {
        private string _history = database.History;

        public int ActiveVersion { get; set; }

        public int Apply(in LogEntry entry) => (_history += ActiveVersion).Length;

        public string? ReadCheckpoint() => database.Checkpoint;

        public void Commit(string checkpoint) => (database.History, database.Checkpoint) = (_history, checkpoint);

        public void SaveFiles(string directory) => File.WriteAllText(Path.Combine(directory, "history"), _history);

        public void RestoreFiles(string directory) => _history = File.ReadAllText(Path.Combine(directory, "history"));
    }
}
