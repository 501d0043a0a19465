using System.Formats.Tar;
using System.IO.Compression;
using System.Runtime.Serialization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using NUnit.Framework;
using NUnit.Framework.Constraints;
using Raft.Core.Tests.Storage.Serialization;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Testing;
using static Raft.Core.Tests.Storage.Serialization.Shapes;
using Counter = Raft.Core.Tests.Harness.TypedMachine<int, int, int>;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>Typed state machines and dictionaries lose nothing at restarts, restores and changes of the code.</summary>
[Category("Threads")]
public sealed class TypedSafetyTests
{
    private RaftNodeOptions _options = null!;

    private LogLines Log => (LogLines)_options.LoggerFactory;

    [SetUp]
    public void SetUp() => _options = new RaftNodeOptions
    {
        Directory = "/raft",
        Address = "node:1",
        Members = ["node:1"],
        Disk = new MemoryDisk(),
        LoggerFactory = new LogLines(),
    };

    [Test]
    public async Task ATuple_ArrivesAsCommandAndAsStoredResult()
    {
        TypedMachine<int, (string, int), (string, int)> echo = new(0, (_, command) => command);
        await using RaftNode<(string, int)> node = await StartAsync(echo);
        Guid token = Guid.NewGuid();
        Assert.That(await echo.ProposeAsync(("a", 1), token), Is.EqualTo(("a", 1)));
        Assert.That(await echo.ProposeAsync(("a", 1), token), Is.EqualTo(("a", 1)));
    }

    [Test]
    public async Task ADictionaryValue_ArrivesOrIsRefused()
    {
        RaftDictionary<(Figure, object)> map = new();
        await using RaftNode<long> node = await StartAsync(map);
        await map.SetAsync("k", (new Circle(5), 1));
        Assert.That(() => map.SetAsync("k", (new Figure(), new Unstorable())), Refused("Item2.Cause: Weak"));
        Assert.That((await map.GetAsync("k"))!.Value, Is.EqualTo((new Circle(5), 1)));
    }

    [Test]
    public async Task AValueWithPrivateChildren_ArrivesWhole()
    {
        RaftDictionary<Tree> map = new();
        await using RaftNode<long> node = await StartAsync(map);
        Tree tree = new();
        tree.Grow();
        await map.SetAsync("k", tree);
        Assert.That(RawGraph.FindDifference(tree, (await map.GetAsync("k"))!.Value), Is.Null);
    }

    [Test]
    public async Task ACommandThatWouldChange_IsRefusedAlsoForATimer()
    {
        TypedMachine<int, object, int> machine = new(0, (self, _) => self.Schedule(new Unstorable()));
        await using RaftNode<int> node = await StartAsync(machine);
        Assert.That(() => machine.ProposeAsync(new Unstorable()), Refused("The value cannot be stored"));
        Assert.That(() => machine.ProposeAsync(1), Refused("timer 'soon'"));
    }

    [Test]
    public async Task ATimer_FiresWithItsExactCommand()
    {
        PrivateSetter reminder = new();
        reminder.Add(100);
        TypedMachine<List<long>, PrivateSetter, int> machine = new([], (self, command) =>
        {
            self.Current.Add(command.Sum);
            return self.Current.Count < 3 ? self.Schedule(reminder) : 0;
        });
        await using RaftNode<int> node = await StartAsync(machine);
        await machine.ProposeAsync(new());
        await TestCluster.UntilAsync(() => machine.Current.Count == 3);
        Assert.That(machine.Current.Skip(1), Is.All.EqualTo(100));
    }

    [Test]
    public void AnEarlierReleasesData_IsNotReadIntoASharedDefault()
    {
        TypedMachine<User, int, int> machine = new(new(), (_, _) => 0);
        ((IStateMachine<int>)machine).Restore(new MemoryStream([.. "\u0001\0\0\0\0{\"Roles\":[\"admin\"]}"u8]));
        Assert.That((machine.Current.Roles[0], new User().Roles[0]), Is.EqualTo(("admin", "reader")));
    }

    [Test]
    public async Task AnEntryOfRelease030_IsReadAsThatReleaseDid()
    {
        TypedMachine<int, GetOnlySet, int> machine = new(0, (_, command) => command.Items.Count);
        await using RaftNode<int> node = await StartAsync(machine);
        Assert.That(await node.ProposeAsync("\u0001{\"Items\":[1]}"u8.ToArray()), Is.Zero);
        Assert.That(await node.ProposeAsync("\u0003{\"Items\":[1]}"u8.ToArray()), Is.EqualTo(1), "of 0.4.0");
    }

    [Test]
    public async Task AStateThatWouldBeLost_KeepsItsLogAndIsReported()
    {
        TypedMachine<object, int, int> machine = new(0, (self, number) =>
        {
            self.Current = number > 0 ? new Unstorable($"{number}") : 0;
            return number;
        });
        await using (RaftNode<int> first = await StartAsync(machine))
        {
            await machine.ProposeAsync(5);
            await Log.SeenAsync("would not restore the state");
            Assert.That(await first.Member.Replica.Snapshots.TakeAsync(keepsTail: false), Does.Contain("Cause"));
            Assert.That(() => first.BackupAsync(Stream.Null), Throws.InstanceOf<IOException>());
            Assert.That(await HealthAsync(first), Is.EqualTo(HealthStatus.Degraded));
        }

        await using RaftNode<int> node = await StartAsync(machine);
        Assert.That(await machine.ReadAsync(state => state), Has.Message.EqualTo("5"));
        await machine.ProposeAsync(0);
        Assert.That(await node.Member.Replica.Snapshots.TakeAsync(keepsTail: false), Is.Null);
        Assert.That(await HealthAsync(node), Is.EqualTo(HealthStatus.Healthy));

        // A busy machine may fail the check's read, which says nothing about the state.
        static async Task<HealthStatus> HealthAsync(RaftNode<int> node)
        {
            RaftHealthCheck<int> check = new(node);
            HealthCheckContext context = new() { Registration = new("raft", check, null, null) };
            return await TestCluster.OnceAvailableAsync(async () =>
                (await check.CheckHealthAsync(context)).Status is not HealthStatus.Unhealthy and var status
                    ? status : throw new RaftUnavailableException("The read was slow."));
        }
    }

    [Test]
    public async Task AResult_IsACopyForTheCallerAndForWatchers()
    {
        TypedMachine<Account, int, Account> machine = new(new Account(), (self, amount) =>
        {
            self.Current.Balance += amount;
            return self.Current;
        });
        await using RaftNode<Account> node = await StartAsync(machine);
        IAsyncEnumerable<AppliedEntry<Account>> watch = node.Watch();
        (await machine.ProposeAsync(1)).Balance = -5;
        Assert.That((await machine.ProposeAsync(1)).Balance, Is.EqualTo(2));
        Assert.That((await watch.FirstAsync()).Result.Balance, Is.EqualTo(1));
    }

    [Test]
    public async Task AResultThatCannotBeStored_FailsOnlyTheRetry()
    {
        TypedMachine<int, int, object> machine = new(0, (self, _) => new Unstorable($"{++self.Current}"));
        await using RaftNode<object> node = await StartAsync(machine);
        Guid token = Guid.NewGuid();
        Assert.That(await machine.ProposeAsync(0, token), Has.Message.EqualTo("1"));
        Assert.That(() => machine.ProposeAsync(0, token), Refused("was applied earlier"));
        Assert.That(await machine.ProposeAsync(0), Has.Message.EqualTo("2"));
    }

    [Test]
    public async Task AProposalInASnapshot_IsRepeatedForItsStoredResult_OrIfNoLaterCallMayHaveTakenEffect(
        [Values(1, 11)] int amount, [Values("not applied", "applied", "without a token")] string later,
        [Values] bool keepsPlace, [Values] bool forgetsRefusals)
    {
        Counter counter = Limited(10);
        await using RaftNode<int> node = await StartAsync(counter);
        if (forgetsRefusals)
            node.Member.RefusalRules = null; // it leads as a node did before protocol 9

        (Guid token, Guid laterToken) = (Guid.NewGuid(), Guid.NewGuid());
        await Task.WhenAny(counter.ProposeAsync(amount, token));
        if (later == "applied")
            await counter.ProposeAsync(1, laterToken);

        Request<int> hidden = new() { Entry = TokenEntry.Wrap(token, []), IsRetrySafe = true };
        Request<int> next =
            later == "without a token" ? new() : new() { Entry = TokenEntry.Wrap(laterToken, []), IsRetrySafe = true };
        node.Member.Replica.Driver.Forwarding.OnCovered!([hidden, next], keepsPlace);
        Assert.That(hidden.MarkInDoubtAndCheckRetry(),
            Is.EqualTo(amount == 1 || !forgetsRefusals || (keepsPlace && later == "not applied")));
    }

    [Test]
    public async Task ANewBuild_StopsAtACommandThatItWouldDrop()
    {
        Counter counter = Limited(10);
        await using (await StartAsync(counter))
        {
            Assert.That(() => counter.ProposeAsync(11), Throws.ArgumentException);
            await counter.ProposeAsync(5);
        }

        Assert.That(() => StartAsync(new TypedMachine<int, Circle, int>(0, (_, _) => 0)),
            Throws.InstanceOf<RaftEntryFailedException>().With.Message.Contains("cannot be deserialized as Circle"));
        Assert.That((await FailureAsync(new RaftDictionary<int>())).Message, Does.Contain("not proposed by"));
        Assert.That((await FailureAsync(Limited(1))).Message, Does.Contain("applied before the restart"));
        await using RaftNode<int> node = await StartAsync(counter = Limited(10));
        Assert.That(await counter.ReadAsync(sum => sum), Is.EqualTo(5));
    }

    [Test]
    public async Task ANewBuild_StopsAtACommandThatWasRefused([Values] bool hasCrashed)
    {
        Counter counter = Limited(10);
        string path = Path.GetFullPath(Path.Combine(_options.Directory, ReplicaFiles.RefusalsName));
        byte[] beforeTheStop = new byte[1000];
        await using (await StartAsync(counter))
        {
            await counter.ProposeAsync(5);
            Assert.That(() => counter.ProposeAsync(1000), Throws.ArgumentException);
            Assert.That(() => counter.ProposeAsync(11), Throws.ArgumentException);
            using IDiskFile file = _options.Disk!.Open(path, DiskOpen.Read);
            beforeTheStop = beforeTheStop[..file.Read(beforeTheStop, 0)];
        }

        if (hasCrashed)
        {
            using IDiskFile file = _options.Disk.Open(path, DiskOpen.Create);
            file.Write(beforeTheStop, 0);
        }

        RaftEntryFailedException failure = await FailureAsync(Limited(100));
        Assert.That(failure.Message, Does.Contain("refused before the restart"));
        _options = _options with { SkippedEntries = [failure.Index] };
        await using RaftNode<int> node = await StartAsync(counter = Limited(100));
        Assert.That(await counter.ReadAsync(sum => sum), Is.EqualTo(5));
    }

    [Test]
    public async Task AnInstance_ServesOneNodeAtATimeAndStartsAfresh()
    {
        Counter counter = Limited(10);
        RaftDictionary<int> map = new();
        RaftNodeOptions other = _options with { Disk = new MemoryDisk() };
        for (int start = 1; start <= 3; start++)
        {
            await using RaftNode<int> node = await StartAsync(counter);
            await using RaftNode<long> mapNode = await StartAsync(map, other);
            Assert.That(() => StartAsync(counter), Throws.InvalidOperationException.With.Message.Contains("in use"));
            Assert.That(await counter.ProposeAsync(1), Is.EqualTo(start));
            Assert.That(await map.SetAsync("k", 0), Is.EqualTo(start));
        }
    }

    [Test]
    public async Task AnInstance_BringsNoTimerToItsNextNode()
    {
        TypedMachine<int, bool, bool> machine =
            new(0, (self, sets) => sets ? self.Schedule(false, TimeSpan.FromDays(1)) : self.Unschedule());
        await using (await StartAsync(machine))
        {
            await machine.ProposeAsync(true);
            Assert.That(await machine.ProposeAsync(false), Is.True);
            await machine.ProposeAsync(true);
        }

        await using RaftNode<bool> next = await StartAsync(machine, _options with { Disk = new MemoryDisk() });
        Assert.That(await machine.ProposeAsync(false), Is.False, "no entry of this node has set the timer");
    }

    [Test]
    public async Task ASkippedTick_DropsItsTimer()
    {
        Counter machine = new(0, (self, divisor) => divisor == 1 ? self.Schedule(0) : 10 / divisor);
        await using (RaftNode<int> first = await StartAsync(machine))
        {
            await machine.ProposeAsync(1);
            await TestCluster.UntilAsync(() => first.Completion.IsFaulted);
        }

        _options = _options with { SkippedEntries = [(await FailureAsync(machine)).Index] };
        await using RaftNode<int> node = await StartAsync(machine);
        await Log.SeenAsync("The timer 'soon' is dropped");
        Assert.That(await machine.ProposeAsync(2), Is.EqualTo(5));
    }

    [Test]
    public async Task UntypedValuesAndComparers_ArriveExactly()
    {
        TypedMachine<int, Boxed, string> machine = new(
            0, (_, command) => $"{Shapes.Join(command.Items.Values)} {command.Items.ContainsKey("A")}");
        await using RaftNode<string> node = await StartAsync(machine);
        Boxed boxed = new() { Items = new(StringComparer.OrdinalIgnoreCase) { ["a"] = 1, ["b"] = new { X = 2 } } };
        Assert.That(await machine.ProposeAsync(boxed), Is.EqualTo("1,{ X = 2 } True"));
    }

    [Test]
    public async Task ARefusedTimer_IsLogged()
    {
        Counter machine = new(0, (self, command) => command == 1 ? self.Schedule(0) : throw new FormatException());
        await using RaftNode<int> node = await StartAsync(machine);
        await machine.ProposeAsync(1);
        await Log.SeenAsync("The command of the timer 'soon' failed");
        Assert.That(await machine.ReadAsync(state => state), Is.Zero);
    }

    [Test]
    public void AWatch_OutlastsSilenceButEndsOnACutOffNode()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(
            3, _ => new RaftDictionary<int>(), options => options with { Timeout = TimeSpan.FromSeconds(2) });
        RaftDictionary<int> map = (RaftDictionary<int>)cluster[2].StateMachine;
        cluster[2].Call(_ => map.SetAsync("k", 1));
        IAsyncEnumerator<RaftDictionaryItem<int>> watch = map.WatchAsync().GetAsyncEnumerator();
        cluster[2].Call(_ => watch.MoveNextAsync().AsTask());
        Task next = cluster[2].Begin(_ => watch.MoveNextAsync().AsTask());
        cluster.RunFor(5000);

        Assert.That(next.IsCompleted, Is.False);
        cluster.Network.Isolate(2);
        Assert.That(
            () => cluster.Await(next), Throws.InstanceOf<RaftWatchEndedException>().With.Message.Contains("cut off"));
    }

    [Test]
    public async Task ARestore_ReusesNoTermOrVersionOfAnEarlierCluster()
    {
        ManualTime time = new();
        RaftDictionary<string> map = new();
        using MemoryStream backup = new();
        long term, lost;
        await using (RaftNode<long> old = await StartAsync(map))
        {
            await map.SetAsync("k", "saved");
            await old.BackupAsync(backup);
            (lost, term) = (await map.SetAsync("k", "lost"), old.Status!.Term);
        }

        for (int restore = 0; restore < 2; restore++)
        {
            time.Advance(TimeSpan.FromSeconds(1));
            _options = _options with { Disk = new MemoryDisk() };
            await RaftNode.RestoreAsync(_options with { TimeProvider = time }, backup);
            long version;
            await using (RaftNode<long> first = await StartAsync(map))
            {
                Assert.That((await first.LeadAsync()).Term, Is.GreaterThan(term));
                Assert.That(version = await map.SetAsync("k", "new"), Is.GreaterThan(lost));
                Assert.That(await first.Member.Replica.Snapshots.TakeAsync(keepsTail: false), Is.Null);
            }

            await using RaftNode<long> node = await StartAsync(map);
            Assert.That(await map.TrySetAsync("k", "stale", lost), Is.Null);
            Assert.That(async () => await map.WatchAsync("", lost).FirstAsync(),
                Throws.InstanceOf<RaftWatchEndedException>());
            Assert.That((await map.WatchAsync("", 1).FirstAsync()).Version, Is.EqualTo(version));
            Assert.That(await map.SetAsync("other", ""), Is.EqualTo(version + 1));
            (lost, term) = (version, node.Status!.Term);
        }
    }

    [Test]
    public async Task AForcedRecovery_ReusesNoVersionOfTheLostNodes()
    {
        RaftDictionary<int>[] maps = new RaftDictionary<int>[3];
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, node => maps[node] = new RaftDictionary<int>(),
            options => options with { DigestInterval = TimeSpan.Zero }); // the nodes end with different histories
        int leader = await cluster.LeaderAsync();
        int survivor = (leader + 1) % 3;
        cluster.Isolate(survivor);
        long lost = await maps[leader].SetAsync("k", 1);
        await cluster[survivor].RecoverAloneAsync();
        Assert.That(await maps[survivor].SetAsync("k", 2), Is.GreaterThan(lost));
    }

    [Test]
    public async Task AReusedStateMachineOfBytes_IsReported()
    {
        TestCounters counters = new();
        await using (RaftNode<long> first = await StartAsync(counters))
            await first.ProposeAsync(TestCounters.Add(1, 1));

        await using RaftNode<long> second = await StartAsync(counters);
        Assert.That(Log.Lines, Has.One.Contains("An earlier node has used this TestCounters"));
    }

    [Test]
    public void TheComparersOfTheInitialState_AreRestored()
    {
        TypedMachine<Tuple<HashSet<string>>, int, int> nested =
            new(new(new(StringComparer.OrdinalIgnoreCase) { "A" }), (_, _) => 0);
        TypedMachine<SortedSet<string>, int, int> root = new(new(StringComparer.Ordinal) { "a", "B" }, (_, _) => 0);
        ((IStateMachine<int>)nested).Restore(new MemoryStream(nested.Save()));
        ((IStateMachine<int>)root).Restore(new MemoryStream(root.Save()));
        Assert.That(nested.Current.Item1.Comparer, Is.SameAs(StringComparer.OrdinalIgnoreCase));
        Assert.That(root.Current.Comparer, Is.SameAs(StringComparer.Ordinal));

        TypedMachine<SortedSet<int>, int, int> saved = Descending(), restored = Descending();
        saved.Current.UnionWith([1, 2]);
        ((IStateMachine<int>)restored).Restore(new MemoryStream(saved.Save()));
        Assert.That(restored.Current.Min, Is.EqualTo(2));

        static TypedMachine<SortedSet<int>, int, int> Descending() =>
            new(new(Comparer<int>.Create((a, b) => b - a)), (_, _) => 0);
    }

    [Test]
    public async Task AHost_CreatesADictionaryByItself([Values(null, "named")] string? name)
    {
        using TemporaryDirectory directory = new();
        string[] addresses = TestCluster.FreeAddresses(1);
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftNode<RaftDictionary<string>, long>(name).Configure(
            raft => (raft.Directory, raft.Address, raft.Members) = (directory.Path, addresses[0], [addresses[0]]));
        using IHost host = builder.Build();
        await host.StartAsync();
        RaftDictionary<string> map = host.Services.GetRequiredKeyedService<RaftDictionary<string>>(name);
        Assert.That(await map.SetAsync("k", "v"), Is.EqualTo(1));
        await host.StopAsync();
    }

    /// <summary>The archive's README.txt describes the data.</summary>
    [Test]
    public async Task TheDirectoriesOfRelease030_OpenWhole()
    {
        using TemporaryDirectory directory = new();
        string archive = Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Releases", $"{Released.V030}.tar.gz");
        await using (GZipStream tar = new(File.OpenRead(archive), CompressionMode.Decompress))
            await TarFile.ExtractToDirectoryAsync(tar, directory.Path, overwriteFiles: false);

        RaftDictionary<string?>[] maps = new RaftDictionary<string?>[3];
        int port = 23900;
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, node => maps[node] = new RaftDictionary<string?>(), options => options with
            {
                ClusterName = "library",
                Directory = Path.Combine(directory["library"], $"node-{++port}"),
                Address = $"127.0.0.1:{port}",
                Members = ["127.0.0.1:23901", "127.0.0.1:23902", "127.0.0.1:23903"],
                Disk = null,
                DigestInterval = TimeSpan.Zero, // the final check would replay a log whose beginning it has not seen
            });
        RaftDictionaryItem<string?>[] expected =
        [
            new("empty", "", 522), new("größe/日本", "ü€", 521),
            .. Enumerable.Range(10, 490).Select(n => new RaftDictionaryItem<string?>(
                $"key/{n:000}", n < 20 ? $"changed {n}" : $"value {n}", n < 20 ? 501 + n : n + 1)),
            new("null", null, 523),
        ];
        foreach (RaftDictionary<string?> map in maps)
        {
            Assert.That(await map.ListAsync(), Is.EqualTo(expected));
            Assert.That((await map.WatchAsync("", 0).ElementAtAsync(522)).Version, Is.EqualTo(523));
        }

        Assert.That(await maps[0].SetAsync("new", ""), Is.EqualTo(524));
    }

    private static ContainsConstraint Refused(string text) =>
        Throws.InstanceOf<SerializationException>().With.Message.Contains(text);

    private static Counter Limited(int limit) => new(
        0, (self, amount) => amount <= limit ? self.Current += amount : throw new ArgumentException("Too much."));

    private Task<RaftNode<T>> StartAsync<T>(IStateMachine<T> machine, RaftNodeOptions? options = null) =>
        RaftNode.StartAsync((options ?? _options) with { Transport = new MemoryNetwork().At("node:1") }, machine);

    private async Task<RaftEntryFailedException> FailureAsync<T>(IStateMachine<T> machine)
    {
        await using RaftNode<T> node = await StartAsync(machine);
        await TestCluster.UntilAsync(() => node.Completion.IsFaulted);
        return (RaftEntryFailedException)node.Completion.Exception!.InnerException!;
    }

    private sealed class User
    {
        private static readonly string[] DefaultRoles = ["reader"];

        public string[] Roles { get; } = DefaultRoles;
    }

    private sealed class Unstorable(string message = "")
    {
        public string Message => message;
        public WeakReference Cause { get; } = new(null);
    }
}
