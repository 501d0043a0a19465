using System.Buffers.Binary;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using static Raft.Core.Tests.Storage.StateMachines.Deploys;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>
/// On another major version of .NET, a node replays only the commands that it can check, unless the operator accepts
/// the replay. A fee stands for a function whose results have changed.
/// </summary>
internal sealed class RuntimeChangeTests
{
    private const string Unchecked = "nothing can check";
    private const string CleanStop = "stop it cleanly";
    private const string Snapshot = "TakeSnapshotAsync";

    private SimulatedNodes<long> _cluster = null!;

    private SimulatedRaftNode<long> Node => _cluster[1];

    [TearDown]
    public void DisposeCluster() => _cluster.Dispose();

    [Test]
    public void AfterACrash_OnlyAnotherRuntimeIsRefused_AndNoFileChanges([Values(10, 11)] int runtime)
    {
        Start(1, runtime, () => new Account());
        Deposit();
        Node.Crash();
        Assert.That(Restart(runtime), Is.Null);
        Assert.That(Deposit(), Is.EqualTo(200));

        _cluster.RunFor(2000);
        Node.Crash();
        Dictionary<string, byte[]> before = Node.Disk.Contents();
        for (int attempt = 0; attempt < 2; attempt++)
        {
            Assert.That(Restart(runtime + 1), Does.Contain(Unchecked).And.Contain(CleanStop).And.Contain(Snapshot)
                .And.Contain($"from .NET {runtime} to .NET {runtime + 1}")
                .And.Contain($"RAFT_ACCEPT_RUNTIME={runtime + 1}"));
            Assert.That(Node.Disk.ChangedSince(before), Is.Empty);
        }

        Assert.That(Restart(runtime), Is.Null);
        Assert.That(Deposit(), Is.EqualTo(300));
    }

    [Test]
    public void AfterACleanStop_TheSameAssembliesAreChecked([Values(0, 5)] int fee)
    {
        Start(1, 11, () => new Account());
        Deposit();
        Assert.That(Restart(12, () => new Account(fee)), fee == 0 ? Is.Null
            : Does.Contain(Rewrites).And.Contain(".NET 12").And.Contain(Snapshot).And.Not.Contain(CleanStop));
    }

    [Test]
    public void TheCommandsAfterAnEarlierCleanStop_AreRefused()
    {
        Start(1, 11, () => new Account());
        Deposit();
        Restart(11);
        Deposit();
        Node.Crash();
        Assert.That(Restart(12), Does.Contain(Unchecked));
    }

    [Test]
    public void AnEmptyTail_Passes([Values] bool hasSnapshot)
    {
        Start(1, 11, () => new Account());
        if (hasSnapshot)
        {
            Deposit();
            Node.Call(node => node.TakeSnapshotAsync());
        }

        Node.Restart();
        _ = _cluster.Leader; // its first entry is no command
        Node.Crash();
        Assert.That(Restart(12, () => new Account(fee: 5)), Is.Null);
        Assert.That(Deposit(), Is.EqualTo(hasSnapshot ? 195 : 95));
    }

    [Test]
    public void TheLibrarysOwnStateMachines_Pass([Values] bool isStore)
    {
        Start(1, 11, () => isStore ? new RaftStore(JsonSerializerOptions.Default) : new RaftDictionary<string>());
        Node.Call(_ => Node.StateMachine is RaftStore store
            ? store.RunAsync(transaction => transaction.Set(new RaftTable<string>("notes"), "key", "value"))
            : ((RaftDictionary<string>)Node.StateMachine).SetAsync("key", "value"));
        Node.Crash();
        Assert.That(Restart(12), Is.Null);
    }

    [Test]
    public void AnAcceptance_TakesOneStep_AndCoversNoLaterRuntime([Values] bool isCleanStop)
    {
        Start(1, 11, () => new Account());
        Deposit();
        if (!isCleanStop)
            Node.Crash();

        Assert.That(Restart(12, () => new Account(fee: 5), accepted: "11"), Is.Not.Null);
        Assert.That(Restart(12, accepted: " 12.0\n"), Is.Null);
        Assert.That(Node.Messages, Has.One.Contains("without a check"));
        Assert.That(Deposit(), Is.EqualTo(190));

        Node.Crash(CrashKind.Lost);
        Assert.That(Restart(12), Is.Null);
        Node.Crash();
        Assert.That(Restart(13, accepted: "12"), Does.Contain("from .NET 12 to .NET 13"));
        Assert.That(Restart(11, accepted: "12"), Does.Contain("from .NET 12 to .NET 11"));
    }

    [Test]
    public void AnAcceptanceThatStaysSet_HidesNoChangedRule()
    {
        Start(1, 11, () => new Account());
        Deposit();
        Assert.That(Restart(12, accepted: "12"), Is.Null);
        Deposit();
        Assert.That(Restart(12, () => new RebuiltAccount(fee: 5), accepted: "12"), Does.Contain(Rewrites));
    }

    [Test]
    public void ASecondChange_IsCheckedLikeTheFirst([Values] bool isCleanStop)
    {
        Start(1, 11, () => new Account());
        Deposit();
        Assert.That(Restart(12), Is.Null);
        Deposit();
        if (!isCleanStop)
            Node.Crash();

        Assert.That(Restart(13, () => new Account(fee: 5)), Does.Contain(isCleanStop ? Rewrites : Unchecked));
    }

    [Test]
    public void ARecordThatTheDiskHasRefused_IsWrittenLater_SoACrashIsNotRefused()
    {
        Start(1, 11, () => new Account());
        Node.Crash();
        Node.Disk.Put($"/data/{ReplicaFiles.RuntimeName}", null);
        Node.Disk.FailingPath = $"/data/{ReplicaFiles.RuntimeName}";
        Assert.That(Restart(12), Is.Null);
        Assert.That(Deposit(), Is.EqualTo(100));
        Assert.That(Node.Disk.Exists(Node.Disk.FailingPath), Is.False);

        Node.Disk.FailingPath = null;
        _cluster.RunFor(11_000);
        Deposit();
        _cluster.RunFor(100);
        Node.Crash();
        Assert.That(Restart(12), Is.Null);
        Assert.That(Deposit(), Is.EqualTo(300));
    }

    [Test]
    public void ACommandThatIsNowRefused_NamesTheRuntime_AndCanBeAccepted()
    {
        Start(1, 11, () => new Account());
        Deposit();
        Assert.That(Restart(12, () => new Account(fee: 101)), Does.Contain("is now refused").And.Contain(".NET 12"));
        Assert.That(Restart(12, accepted: "12"), Is.Null);
        Assert.That(Node.Call(_ => ((Account)Node.StateMachine).ReadAsync(balance => balance)), Is.Zero);
    }

    [Test]
    public void ForAStateMachineOfBytes_OnlyTheWaysThatWorkAreNamed([Values] bool hasDigest, [Values] bool saves)
    {
        Start(1, 11, () => new Bytes { HasDigest = hasDigest, Saves = saves });
        Node.Propose(100);
        Node.Crash();
        string refusal = Restart(12)!;
        Assert.That(refusal, hasDigest ? Does.Contain(CleanStop) : Does.Not.Contain(CleanStop));
        Assert.That(refusal, saves ? Does.Contain(Snapshot) : Does.Not.Contain(Snapshot));

        Restart(11);
        Node.Read(() => 0);
        Assert.That(Restart(12), hasDigest ? Is.Null : Does.Contain(Unchecked));
    }

    [Test]
    public void ACleanStopThatHasLeftNothing_IsNotAdvisedAgain()
    {
        Start(1, 10, () => new Account());
        Deposit();
        Node.Stop();
        Node.Disk.Put("/data/raft.stopped", null); // as for a state above 16 MiB
        Assert.That(Restart(11), Does.Contain(Snapshot).And.Not.Contain(CleanStop));
    }

    [Test]
    public void EntriesThatWereInFlightAtACleanStop_AreNoReplay([Values] bool hasEarlierFormat)
    {
        Start(3, 10, () => new Bytes { HasDigest = true });
        Node.Propose(100);
        EntryId applied = Node.OpenFiles!.Log!.Last;
        long storeId = Node.OpenFiles.Identity.StoreId;
        _cluster.Network.Isolate(1);
        Task<long> pending = Node.Begin(node => node.ProposeAsync(new byte[] { 1 }));
        _cluster.RunFor(50);
        Assert.That(Node.OpenFiles.Log.Last.Index, Is.EqualTo(applied.Index + 1));
        Node.Stop();
        Assert.That(pending.Exception?.InnerException, Is.InstanceOf<RaftOutcomeUnknownException>());
        if (hasEarlierFormat)
            Node.Disk.Put("/data/raft.stopped", StoppedFileOfRelease0140(storeId, applied, state: 100));

        Assert.That(Restart(11, () => new Bytes(fee: 5) { HasDigest = true }), Does.Contain(Rewrites));
        Assert.That(Restart(11, () => new Bytes { HasDigest = true }), Is.Null);
    }

    [TestCase(1, 0, Description = "The node has led a new term.")]
    [TestCase(3, 11_000, Description = "The commands lie too far apart.")]
    public void TheEarlierReleasesFile_DoesNotVouchForALaterRun(int nodes, int pause)
    {
        Start(nodes, 10, () => new Bytes { HasDigest = true });
        SimulatedRaftNode<long> node = _cluster[nodes];
        node.Propose(100);
        byte[] file = StoppedFileOfRelease0140(node.OpenFiles!.Identity.StoreId, node.OpenFiles.Log!.Last, state: 100);
        node.Stop();
        node.Start();
        node.Propose(1);
        _cluster.RunFor(pause);
        node.Propose(1);
        node.Crash();
        node.Disk.Put("/data/raft.stopped", file);

        node.ConfigureNode = options => options with { Runtime = 11 };
        Assert.That(Deploy(_cluster, node, node.CreateStateMachine), Does.Contain(Unchecked));
    }

    [Test]
    public void ADatabase_IsRefusedOnlyIfItLacksCommands([Values] bool hasLostCommit)
    {
        Database database = new();
        Start(1, 11, () => database);
        Node.Propose(1);
        _cluster.RunFor(100);
        string? earlier = database.Checkpoint;
        Node.Propose(1);
        _cluster.RunFor(100);
        Node.Crash();
        if (hasLostCommit)
            database.Checkpoint = earlier;

        Assert.That(Restart(12), hasLostCommit ? Does.Contain(CleanStop).And.Not.Contain(Snapshot) : Is.Null);
    }

    [Test]
    public void ADatabase_ThatStopsUnderLoad_Passes()
    {
        Start(3, 11, () => new Database());
        IStateMachine<long> database = Node.StateMachine;
        Node.Propose(1);
        _cluster.Network.Isolate(1);
        Task<long> pending = Node.Begin(node => node.ProposeAsync(new byte[] { 1 }));
        _cluster.RunFor(50);
        Node.Stop();
        Assert.That(pending.Exception?.InnerException, Is.InstanceOf<RaftOutcomeUnknownException>());
        Assert.That(Restart(12, () => database), Is.Null);
    }

    [Test]
    public void AMemberThatJoinsAfterTheChange_ReplaysNoCommandOfTheSnapshot()
    {
        Start(3, 11, () => new Account());
        Deposit();
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes)
        {
            node.Read(() => 0);
            node.Call(started => started.TakeSnapshotAsync());
        }

        // The founder stays down, because it sends its snapshot to every new member anyway.
        Node.Stop();
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes.Skip(1))
        {
            node.ConfigureNode = options => options with { Runtime = 12 };
            Assert.That(Deploy(_cluster, node, _ => new Account(fee: 5)), Is.Null);
            Assert.That(node.OpenFiles!.Log!.Base, Is.EqualTo(node.OpenFiles.Snapshots.Id.Last));
        }

        string leader = _cluster.Leader.Address;
        SimulatedRaftNode<long> joiner = _cluster.AddNode();
        joiner.CreateStateMachine = _ => new Account(fee: 5);
        joiner.ConfigureNode = options => options with { Runtime = 12, Members = [leader] };
        joiner.Start();
        Assert.That(joiner.Call(_ => ((Account)joiner.StateMachine).ReadAsync(balance => balance)), Is.EqualTo(100));
    }

    private static byte[] StoppedFileOfRelease0140(long storeId, EntryId last, byte state)
    {
        using MemoryStream file = new();
        using BinaryWriter writer = new(file);
        writer.Write(0); // for the checksum
        writer.Write((byte)1);
        Array.ForEach([storeId, last.Term, last.Index, 0], writer.Write);
        writer.Write(0); // no entry is skipped
        writer.Write(state);
        byte[] bytes = file.ToArray();
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, Crc32C.Of(bytes.AsSpan(sizeof(uint))));
        return bytes;
    }

    private void Start(int nodes, int runtime, Func<IStateMachine<long>> build) =>
        _cluster = SimulatedNodes.Start(nodes, _ => build(), options => options with { Runtime = runtime });

    private string? Restart(int runtime, Func<IStateMachine<long>>? build = null, string? accepted = null)
    {
        Func<RaftNodeOptions, RaftNodeOptions> earlier = Node.ConfigureNode;
        Node.ConfigureNode = options => earlier(options) with { Runtime = runtime, AcceptedRuntime = accepted };
        return Deploy(_cluster, Node, build is null ? Node.CreateStateMachine : _ => build());
    }

    private long Deposit() => Node.Call(_ => ((RaftStateMachine<long, long, long>)Node.StateMachine).ProposeAsync(100));

    private class Account(int fee = 0) : RaftStateMachine<long, long, long>(0, JsonSerializerOptions.Default)
    {
        protected override long Apply(long command) =>
            State += fee > command ? throw new FormatException("The fee is too high.") : command - fee;
    }

    private sealed class RebuiltAccount(int fee) : Account(fee);

    private sealed class Bytes(int fee = 0) : IStateMachine<long>
    {
        private byte _balance;

        public bool HasDigest { get; init; }

        public bool Saves { get; init; } = true;

        public long Apply(in LogEntry entry) => _balance += (byte)(entry.Payload.Span[0] - fee);

        public void Save(Stream snapshot) => snapshot.Write(Saves ? [_balance] : []);

        public void Restore(Stream snapshot) => _balance = (byte)snapshot.ReadByte();

        public Action<Stream>? CaptureDigest()
        {
            byte balance = _balance;
            return HasDigest ? digest => digest.WriteByte(balance) : null;
        }
    }

    private sealed class Database : IDurableStateMachine<long>
    {
        public string? Checkpoint { get; set; }

        public long Apply(in LogEntry entry) => 0;

        public string? ReadCheckpoint() => Checkpoint;

        public void Commit(string checkpoint) => Checkpoint = checkpoint;

        public void SaveFiles(string directory) => throw new NotSupportedException();

        public void RestoreFiles(string directory) => throw new NotSupportedException();
    }
}
