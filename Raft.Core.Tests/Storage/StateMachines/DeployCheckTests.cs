using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;
using static Raft.Core.Tests.Storage.StateMachines.Deploys;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>After a clean stop, another build starts only if it replays the log to the same state.</summary>
internal sealed class DeployCheckTests
{
    private const string LastState = "/data/raft.laststate";

    private static readonly JsonSerializerOptions Json = JsonSerializerOptions.Default;

    private interface IAccount : IStateMachine<long>
    {
        Task<long> DepositAsync(long amount, Guid token);

        Task<long> BalanceAsync();
    }

    [Test]
    [Category("Threads")]
    public async Task AChangedRule_IsRefused_AndChangesNoFile([Values] bool hasSnapshot, [Values] bool hasSchema)
    {
        using TemporaryDirectory directory = new();
        IAccount old = new Account<First>(fee: 0, hasSchema);
        await using (RaftNode<long> node = await StartAsync(old))
        {
            await old.DepositAsync(100, Guid.NewGuid());
            if (hasSnapshot)
                await node.TakeSnapshotAsync();

            await old.DepositAsync(100, Guid.NewGuid());
        }

        string[] files = Files();
        Assert.That(() => StartAsync(new Account<Second>(fee: 5, hasSchema)),
            Throws.InstanceOf<StorageException>().With.Message.Contains(Rewrites).And.Message.Contains("raft.stopped"));
        Assert.That(Files(), Is.EqualTo(files));
        await using (await StartAsync(old = new Account<First>(fee: 0, hasSchema)))
            Assert.That(await old.BalanceAsync(), Is.EqualTo(200));

        File.Delete(directory["raft.stopped"]);
        await using (await StartAsync(old = new Account<Second>(fee: 5, hasSchema)))
            Assert.That(await old.BalanceAsync(), Is.EqualTo(hasSnapshot ? 195 : 190));

        Task<RaftNode<long>> StartAsync(IAccount machine) => RaftNode.StartAsync(
            new() { Directory = directory.Path, Address = "node:1", Transport = new MemoryNetwork().At("node:1") },
            machine);

        string[] Files() => [.. Directory.GetFiles(directory.Path).Order()
            .Select(file => $"{file} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(file)))}")];
    }

    [Test]
    public void ARollingDeploy_OfTheSameRules_AppliesEachCommandOnce_AndKeepsItsTokens()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Account<First>(fee: 0));
        Guid token = Guid.NewGuid();
        Deposit(cluster[2], token);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            Deposit(node);
            Deploy(cluster, node, _ => new Account<Second>(fee: 0));
            Assert.That(Deposit(node, token), Is.EqualTo(100));
            Assert.That(((Account<Second>)node.StateMachine).Applied, Is.EqualTo(node.Id + 1));
            node.Call(started => started.TakeSnapshotAsync());
        }

        Assert.That(cluster.Nodes.Select(BalanceAt), Is.All.EqualTo(400));
        Assert.That(cluster.Nodes.SelectMany(node => node.Messages), Has.None.Contains("replay"));
    }

    [Test]
    public void ANodeThatStopsBeforeItFindsALeader_StillChecksTheNextBuild()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Account<First>(fee: 0));
        Deposit(cluster[2]);
        cluster.Network.Isolate(2);
        Deploy(cluster, cluster[2], _ => new Account<Second>(fee: 0));
        cluster.RunFor(3000);
        Assert.That(Deploy(cluster, cluster[2], _ => new Account<Second>(fee: 5)), Does.Contain(Rewrites));
    }

    [Test]
    public void TheBuildThatStopped_AlwaysStarts()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<First>(fee: 5)), Is.Null);
    }

    [Test]
    public void ANewSkip_ChangesTheStateOnPurpose()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        long index = cluster[1].Node.Status!.Cursors.Applied;
        cluster[1].ConfigureNode = options => options with { SkippedEntries = [index] };
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<Second>(fee: 0)), Is.Null);
        Assert.That(BalanceAt(cluster[1]), Is.Zero);
    }

    [Test]
    public void AfterASkip_EachLaterDeployIsChecked_AndASecondSkipPasses()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        SimulatedRaftNode<long> node = cluster[1];
        List<long> skipped = [];
        for (int skips = 1; skips <= 2; skips++)
        {
            Deposit(node);
            skipped.Add(node.Node.Status!.Cursors.Applied);
            long[] listed = [.. skipped];
            node.ConfigureNode = options => options with { SkippedEntries = listed };
            Assert.That(Deploy(cluster, node, _ => new Account<Second>(fee: 0)), Is.Null);
            Assert.That(Deposit(node), Is.EqualTo(100 * skips));

            Assert.That(Deploy(cluster, node, _ => new Account<First>(fee: 5)), Does.Contain(Rewrites));
            Assert.That(Deploy(cluster, node, _ => new Account<First>(fee: 0)), Is.Null);
            Assert.That(BalanceAt(node), Is.EqualTo(100 * skips));
        }
    }

    [Test]
    public void ASecondDeploy_IsCheckedAgainstTheCommandsOfTheFirst([Values] bool hasSnapshot)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<Second>(fee: 0)), Is.Null);
        if (hasSnapshot)
            cluster[1].Call(node => node.TakeSnapshotAsync());

        Deposit(cluster[1]);
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<First>(fee: 5)), Does.Contain(Rewrites));
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<First>(fee: 0)), Is.Null);
        Assert.That(BalanceAt(cluster[1]), Is.EqualTo(200));
    }

    [Test]
    public void TheSavedState_IsDeleted_OnceASnapshotCoversIt()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        Deploy(cluster, cluster[1], _ => new Account<Second>(fee: 0));
        Deposit(cluster[1]);
        Assert.That(cluster[1].Disk.Paths, Has.Member(LastState));

        cluster[1].Call(node => node.TakeSnapshotAsync());
        Deposit(cluster[1]);
        cluster.RunFor(100);
        Assert.That(cluster[1].Disk.Paths, Has.No.Member(LastState));
    }

    [Test]
    public void WithoutSpaceForTheState_TheSummaryDecides([Values(0, 5)] int fee)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        cluster[1].Disk.ReportedFreeBytes = 30;
        cluster[1].Stop();
        Assert.That(cluster[1].Disk.Paths, Has.No.Member(LastState));
        Assert.That(cluster[1].Messages, Has.One.Contains("a third of the free disk space"));

        cluster[1].Disk.ReportedFreeBytes = null;
        string? failure = Deploy(cluster, cluster[1], _ => new Account<Second>(fee));
        Assert.That(failure, fee == 0 ? Is.Null : Does.Contain(Rewrites));
        Assert.That(cluster[1].Messages, Has.None.Contains("may replay"));
    }

    [Test]
    public void AnAddedMember_Passes_ButHidesNoChangedRule([Values(0, 5)] int fee)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        string? failure = Deploy(cluster, cluster[1], _ => new CountingAccount(fee));
        Assert.That(failure, fee == 0 ? Is.Null : Does.Contain(Rewrites));
    }

    [Test]
    public void AnAddedMember_MayHaveTheNameOfAnother_OrBeComputed([Values(0, 5)] int fee)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Earlier.Bank());
        cluster[1].Call(_ => ((Earlier.Bank)cluster[1].StateMachine).ProposeAsync(100));
        string? failure = Deploy(cluster, cluster[1], _ => new Later.Bank(fee));
        Assert.That(failure, fee == 0 ? Is.Null : Does.Contain(Rewrites));
    }

    [Test]
    public void APropertyThatReadsAClock_DoesNotCount()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new AgingAccount<First>());
        AgingAccount<First> account = (AgingAccount<First>)cluster[1].StateMachine;
        cluster[1].Call(_ => account.ProposeAsync(100));
        Assert.That(Deploy(cluster, cluster[1], _ => new AgingAccount<Second>()), Is.Null);
        Assert.That(cluster[1].Messages, Has.None.Contains("replay"));
    }

    [Test]
    public void AnUnmarkedCache_IsNamed_AndPassesOnceItIsMarked()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0));
        Deposit(cluster[1]);
        cluster[1].Call(_ => ((Account<First>)cluster[1].StateMachine).ReadAsync(books => books.CountRead()));
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<Second>(fee: 0)),
            Does.Contain(Rewrites).And.Contain("Books._reads").And.Contain("[JsonIgnore]"));
        Assert.That(Deploy(cluster, cluster[1], _ => new CountingAccount(fee: 0)), Is.Null);
    }

    [Test]
    public void AChangedTimer_IsRefused()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Account<First>(fee: 0) { Days = 1 });
        Deposit(cluster[1]);
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<Second>(fee: 0) { Days = 1 }), Is.Null);
        Assert.That(Deploy(cluster, cluster[1], _ => new Account<Second>(fee: 0) { Days = 2 }), Does.Contain(Rewrites));
    }

    [Test]
    public void AStateMachineOfBytes_IsCheckedByItsDigest([Values(0, 5)] int fee)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new RawAccount<First>(fee: 0));
        cluster[1].Propose(100);
        string? failure = Deploy(cluster, cluster[1], _ => new RawAccount<Second>(fee));
        Assert.That(failure, fee == 0 ? Is.Null : Does.Contain(Rewrites));
        if (failure is null)
            Assert.That(cluster[1].Propose(1), Is.EqualTo(101));
    }

    private static long Deposit(SimulatedRaftNode<long> node, Guid? token = null) =>
        node.Call(_ => ((IAccount)node.StateMachine).DepositAsync(100, token ?? Guid.NewGuid()));

    private static long BalanceAt(SimulatedRaftNode<long> node) =>
        node.Call(_ => ((IAccount)node.StateMachine).BalanceAsync());

    private sealed class Books
    {
        private int _reads;

        public long Balance { get; set; }

        public int CountRead() => ++_reads;
    }

    private sealed class CountedBooks
    {
        [JsonIgnore]
        private int _reads;

        public long Balance { get; set; }

        public int Deposits { get; set; }

        public Guid Id { get; } = Guid.NewGuid();

        public int CountRead() => ++_reads;
    }

    private static class Earlier
    {
        public sealed record Ledger(Books Books);

        public sealed class Bank() : RaftStateMachine<Ledger, long, long>(new(new()), Json)
        {
            protected override long Apply(long command) => State.Books.Balance += command;
        }
    }

    private static class Later
    {
        public sealed record Ledger(Books Books, long Balance)
        {
            public bool IsEmpty => Balance == 0;
        }

        public sealed class Bank(int fee) : RaftStateMachine<Ledger, long, long>(new(new(), 0), Json)
        {
            protected override long Apply(long command)
            {
                State = State with { Balance = State.Balance + command };
                return State.Books.Balance += command - fee;
            }
        }
    }

    private sealed record AgingBooks(Books Books, long Opened)
    {
        private static long _clock;

        public long Age => Interlocked.Increment(ref _clock) - Opened;
    }

    private sealed class AgingAccount<TBuild>() : RaftStateMachine<AgingBooks, long, long>(new(new(), 0), Json)
    {
        protected override long Apply(long command) => State.Books.Balance += command;
    }

    private sealed class Schema : IRaftSerializer
    {
        public void Serialize<T>(Stream destination, T value) => JsonSerializer.Serialize(destination, value);

        public T Deserialize<T>(Stream source) => JsonSerializer.Deserialize<T>(source)!;
    }

    private sealed class Account<TBuild>(int fee, bool hasSchema = false) : RaftStateMachine<Books, long, long>(
        new(), hasSchema ? new Schema() : new Raft.Storage.Serialization.JsonRaftSerializer(Json)), IAccount
    {
        public int Days { get; init; }

        public int Applied { get; private set; }

        public Task<long> DepositAsync(long amount, Guid token) => ProposeAsync(amount, token);

        public Task<long> BalanceAsync() => ReadAsync(books => books.Balance);

        protected override long Apply(long command)
        {
            Applied++;
            if (Days > 0)
                SetTimer("interest", TimeSpan.FromDays(Days), 1);

            return State.Balance += command - fee;
        }
    }

    private sealed class CountingAccount(int fee) : RaftStateMachine<CountedBooks, long, long>(new(), Json)
    {
        protected override long Apply(long command)
        {
            State.Deposits++;
            return State.Balance += command - fee;
        }
    }

    private sealed class RawAccount<TBuild>(int fee) : IStateMachine<long>
    {
        private int _balance;

        public long Apply(in LogEntry entry) => _balance += entry.Payload.Span[0] - fee;

        public void Save(Stream snapshot) => snapshot.WriteByte((byte)_balance);

        public void Restore(Stream snapshot) => _balance = snapshot.ReadByte();

        // Its format differs between the builds.
        public Action<Stream> CaptureDigest()
        {
            byte[] bytes = [(byte)_balance, (byte)typeof(TBuild).Name.Length];
            return digest => digest.Write(bytes);
        }
    }
}
