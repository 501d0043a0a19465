using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Testing;

/// <summary>
/// What disposing a test cluster finds after a deploy. Version 1 lists each job, and version 2 ignores one that is
/// already listed. A build that forgets its branch does so under version 1 too.
/// </summary>
[Category("Threads")]
public sealed class DeployCheckTests
{
    private const string Warning = "could not compare the states of the builds";

    private LogLines _log = null!;

    public enum First
    {
        SameState,
        EarlierState,
        OtherAssembly,
    }

    private interface IBoard
    {
        List<string> GetNames();
    }

    private IEnumerable<string> Warnings => _log.Lines.Where(line => line.Contains(Warning, StringComparison.Ordinal));

    [SetUp]
    public void Prepare() => _log = new LogLines();

    [TearDown]
    public void CleanUp() => _log.Dispose();

    [Test]
    public async Task AForgottenBranch_FailsTheTest([Values] First first, [Values] bool hasDigest)
    {
        RaftTestCluster<int> cluster = await StartAsync(first, hasDigest);
        await DeployAsync(cluster, () => new Jobs<Board>(uniqueFrom: 0, hasDigest));

        Assert.That(await DisposeAsync(cluster), Does.Contain("differs from a replay"));
    }

    [Test]
    public async Task ACorrectBranch_PassesWithoutAWarning([Values] First first, [Values] bool hasDigest)
    {
        RaftTestCluster<int> cluster = await StartAsync(first, hasDigest);
        Jobs<Board> jobs = await DeployAsync(cluster, () => new Jobs<Board>(uniqueFrom: 2, hasDigest));
        Assert.That(await jobs.ProposeAsync("mail"), Is.EqualTo(2));

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Is.Empty);
    }

    [Test]
    public async Task AForgottenBranch_IsFoundInANodeThatWasStoppedBeforeTheDeploy()
    {
        RaftTestCluster<int> cluster = await StartAsync(First.EarlierState, hasDigest: true);
        await cluster.StopAsync(0);
        await DeployAsync(cluster, () => new Jobs<Board>(uniqueFrom: 0));

        Assert.That(await DisposeAsync(cluster), Does.Contain("differs from a replay"));
    }

    [Test]
    public async Task ABuildThatHasRetiredAVersion_ReplaysFromALaterState([Values(0, 2)] int uniqueFrom)
    {
        RaftTestCluster<int> cluster = await StartAsync(First.EarlierState, hasDigest: true);
        await DeployAsync(cluster, () => new Jobs<Board>(uniqueFrom));
        await cluster[0].RetireVersionsBeforeAsync(2);
        Jobs<Board> jobs = await DeployAsync(cluster, () => new Jobs<Board>(uniqueFrom: 0), oldest: 2);
        await jobs.ProposeAsync("print");

        Assert.That(await DisposeAsync(cluster), uniqueFrom == 2 ? Is.Null : Does.Contain("differs from a replay"));
        Assert.That(Warnings, Is.Empty);
    }

    [Test]
    public async Task PrivateFieldsThatDiffer_FailTheTestOnlyWithADigest([Values] bool hasDigest)
    {
        RaftTestCluster<int> cluster = await StartAsync(() => new Jobs<PrivateBoard>(int.MaxValue, hasDigest));
        await DeployAsync(cluster, () => new Jobs<PrivateBoard>(uniqueFrom: 0, hasDigest));

        Assert.That(await DisposeAsync(cluster), hasDigest ? Is.Not.Null : Is.Null);
        Assert.That(Warnings, hasDigest ? Is.Empty : Has.One.Contains("private fields differ"));
    }

    [Test]
    public async Task AStateThatTheNewBuildCannotRestore_GivesAWarning()
    {
        RaftTestCluster<int> cluster = await StartAsync(First.SameState, hasDigest: true);
        await DeployAsync(cluster, () => new TypedMachine<int, string, int>(0, (machine, _) => ++machine.Current));

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Has.One.Contains("cannot restore the snapshot"));
    }

    [Test]
    public async Task ADeployWithoutEarlierCommands_GivesAWarning()
    {
        RaftTestCluster<int> cluster = await StartAsync(() => new Jobs<Board>(int.MaxValue), jobs: 0);
        await DeployAsync(cluster, () => new Jobs<Board>(uniqueFrom: 0));

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Has.One.Contains("has applied no command"));
    }

    [Test]
    public async Task AStateMachineWithoutADigest_GivesAWarning_OnlyAfterADeploy([Values] bool deploys)
    {
        RaftTestCluster<NoState> cluster =
            await RaftTestCluster.StartAsync(1, _ => new NoState(), options => options with { LoggerFactory = _log });
        if (deploys)
            await cluster.RestartAsync(0, _ => new NoState());

        await cluster.DisposeAsync();
        Assert.That(Warnings, deploys ? Has.One.Contains("NoState has no digest") : Is.Empty);
    }

    [Test]
    public async Task PlainStateMachines_AreComparedThroughASnapshot([Values(1, 2)] int step)
    {
        RaftTestCluster<int> cluster = await StartAndCountAsync(() => new Counter());
        await DeployAsync(cluster, () => new Counter(step) { DigestVersion = 1 });

        Assert.That(await DisposeAsync(cluster), step == 1 ? Is.Null : Does.Contain("differs from a replay"));
    }

    [Test]
    public async Task AStateThatCannotBeSaved_GivesOnlyThatWarning()
    {
        RaftTestCluster<int> cluster = await StartAndCountAsync(() => new Counter { CanSave = false });
        await DeployAsync(cluster, () => new Counter { DigestVersion = 1 });

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Has.One.Contains("cannot save its state").And.Not.Contains("cannot restore"));
    }

    [Test]
    [LongInGate]
    public async Task TheReplayAfterARetirement_IgnoresStatesBeforeTheLastRetiredEntry()
    {
        RaftTestCluster<int> cluster = await StartAndCountAsync(() => new Counter());
        await cluster.RestartAsync(0, _ => new Counter());
        await cluster[0].ProposeAsync(new byte[1]);
        await DeployAsync(cluster, () => new Counter());
        await cluster[0].RetireVersionsBeforeAsync(2);
        await DeployAsync(cluster, () => new Counter(step: 2), oldest: 2);

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Is.Empty);
    }

    [TestCase(false, "no state was saved")]
    [TestCase(true, "cannot restore the snapshot")]
    [LongInGate]
    public async Task TheReplayAfterARetirement_WarnsWithoutAStateToBeginWith(bool canSave, string warning)
    {
        RaftTestCluster<int> cluster = await StartAndCountAsync(() => new Counter { CanSave = canSave, Format = 1 });
        Counter second = await DeployAsync(cluster, () => new Counter());
        await cluster[0].RetireVersionsBeforeAsync(2);
        second.CanSave = canSave;
        await DeployAsync(cluster, () => new Counter { CanSave = canSave }, oldest: 2);

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Has.One.Contains(warning));
    }

    [Test]
    [LongInGate]
    public async Task ATimersCommand_MayBeEncodedDifferentlyByTheNextBuild([Values(1, 2)] int hours)
    {
        Alarm first = null!;
        RaftTestCluster<int> cluster = await StartEmptyAsync(() => first = new Alarm(format: 1, hours: 1));
        await first.ProposeAsync("ring");
        await DeployAsync(cluster, () => new Alarm(format: 2, hours));

        Assert.That(await DisposeAsync(cluster), hours == 1 ? Is.Null : Does.Contain("differs from a replay"));
        Assert.That(Warnings, Is.Empty);
    }

    [TestCase(true, "a node has SkippedEntries")]
    [TestCase(false, "a recovery has replaced entries")]
    public void ALogThatNotAllNodesHaveApplied_GivesAWarning(bool skips, string warning)
    {
        DeterminismCheck<int> check = new();
        RaftNodeOptions options =
            new() { Directory = "/data", Address = "node:1", LoggerFactory = _log, SkippedEntries = skips ? [5] : [] };
        for (int term = 1; term <= 2; term++)
            check.Observe(new Counter(), options)?.Invoke(LoneServer.Entry(term, index: 5), false);

        check.OnDeploy(0);
        check.Verify(isEnabled: true);
        Assert.That(Warnings, Has.One.Contains(warning));
    }

    [Test]
    public async Task ABuildThatStopsGivingADigest_GivesAWarning()
    {
        RaftTestCluster<int> cluster = await StartAndCountAsync(() => new Counter(step: 2));
        await DeployAsync(cluster, () => new Counter { DigestVersion = 1, MaxDigestedCount = 1 });

        Assert.That(await DisposeAsync(cluster), Is.Null);
        Assert.That(Warnings, Has.One.Contains("gives no digest"));
    }

    /// <returns>The message with which the check has failed, or null.</returns>
    private static async Task<string?> DisposeAsync(RaftTestCluster<int> cluster)
    {
        try
        {
            await cluster.DisposeAsync();
            return null;
        }
        catch (InvalidOperationException failure)
        {
            return failure.Message;
        }
    }

    private static async Task<T> DeployAsync<T>(RaftTestCluster<int> cluster, Func<T> create, int oldest = 0)
        where T : IStateMachine<int>
    {
        T machine = default!;
        await cluster.RestartAsync(0, _ => machine = create(),
            options => options with { ApplicationVersion = 2, OldestApplicationVersion = oldest });
        Assert.That(await cluster[0].ReadAsync(() => cluster[0].ActiveVersion), Is.EqualTo(2));
        return machine;
    }

    private Task<RaftTestCluster<int>> StartAsync(First first, bool hasDigest) => first switch
    {
        First.SameState => StartAsync(() => new Jobs<Board>(int.MaxValue, hasDigest)),
        First.EarlierState => StartAsync(() => new Jobs<EarlierBoard>(int.MaxValue, hasDigest)),
        _ => StartAsync(() => new Jobs<Board>(int.MaxValue, hasDigest, assembly: 1)),
    };

    private async Task<RaftTestCluster<int>> StartAsync<TBoard>(Func<Jobs<TBoard>> create, int jobs = 2)
        where TBoard : IBoard, new()
    {
        Jobs<TBoard> machine = null!;
        RaftTestCluster<int> cluster = await StartEmptyAsync(() => machine = create());
        for (int job = 0; job < jobs; job++)
            await machine.ProposeAsync("mail");

        return cluster;
    }

    private async Task<RaftTestCluster<int>> StartAndCountAsync(Func<Counter> create)
    {
        RaftTestCluster<int> cluster = await StartEmptyAsync(create);
        await cluster[0].ProposeAsync(new byte[1]);
        return cluster;
    }

    private Task<RaftTestCluster<int>> StartEmptyAsync(Func<IStateMachine<int>> create) =>
        RaftTestCluster.StartAsync(1, _ => create(), options =>
            options with { ApplicationVersion = 1, LoggerFactory = _log, Timeout = TimeSpan.FromMinutes(1) });

    private sealed class Jobs<TBoard>(int uniqueFrom, bool hasDigest = true, long assembly = 0)
        : RaftStateMachine<TBoard, string, int>(new(), JsonSerializerOptions.Default)
        where TBoard : IBoard, new()
    {
        protected override long DigestVersion => assembly;

        protected override int Apply(string command)
        {
            List<string> names = State.GetNames();
            if (ActiveVersion < uniqueFrom || !names.Contains(command))
                names.Add(command);

            return names.Count;
        }

        protected override Action<Stream>? CaptureDigest() => hasDigest ? CaptureJsonDigest() : null;
    }

    private sealed class EarlierBoard : IBoard
    {
        public List<string> Names { get; } = [];

        public List<string> GetNames() => Names;
    }

    private sealed class Board : IBoard
    {
        public List<string> Names { get; } = [];

        public bool IsPaused { get; set; }

        public List<string> GetNames() => Names;
    }

    private sealed class PrivateBoard : IBoard
    {
        private readonly List<string> _names = [];

        public List<string> GetNames() => _names;
    }

    private sealed class Counter(int step = 1) : IStateMachine<int>
    {
        private int _count;

        public int ActiveVersion { get; set; }

        public long DigestVersion { get; init; }

        public byte Format { get; init; }

        public int MaxDigestedCount { get; init; } = int.MaxValue;

        public bool CanSave { get; set; } = true;

        public int Apply(in LogEntry entry) => _count += step;

        public Action<Stream>? CaptureDigest()
        {
            byte count = (byte)_count;
            return count > MaxDigestedCount ? null : digest => digest.WriteByte(count);
        }

        public void Save(Stream snapshot)
        {
            if (!CanSave)
                throw new NotSupportedException();

            snapshot.Write([Format, (byte)_count]);
        }

        public void Restore(Stream snapshot) =>
            _count = snapshot.ReadByte() == Format ? snapshot.ReadByte() : throw new FormatException();
    }

    private sealed class Alarm(byte format, int hours) : RaftStateMachine<int, string, int>(0, new TaggedJson(format))
    {
        protected override long DigestVersion => format;

        protected override int Apply(string command)
        {
            SetTimer("alarm", TimeSpan.FromHours(hours), command);
            return 0;
        }

        protected override Action<Stream>? CaptureDigest() => static digest => digest.WriteByte(0);
    }

    /// <summary>Writes its own tag, and reads any.</summary>
    private sealed class TaggedJson(byte tag) : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value)
        {
            destination.WriteByte(tag);
            JsonSerializer.Serialize(destination, value);
        }

        public T Deserialize<T>(Stream source) =>
            source.ReadByte() > 0 ? JsonSerializer.Deserialize<T>(source)! : throw new FormatException();
    }
}
