using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Holds;

namespace Raft.Core.Tests.Storage.Snapshots;

/// <summary>When a replica takes a snapshot, and when that may compact its log.</summary>
[Category("Threads")]
internal sealed class SnapshotManagerTests
{
    private const int Nobody = -1, Everybody = 0;

    [Test]
    public void ASnapshot_WaitsForATransferOrAReader_UntilTheHardLimit(
        [Values("none", "transfer", "reader")] string obstacle, [Values(50_000, 170_000)] int bytes)
    {
        using Machine machine = new() { MaxLogBytes = 40_000 };
        machine.Lead();
        machine.Take();
        if (obstacle == "transfer")
            machine.Node.Step(static server => server.SendSnapshot(3));

        machine.Node.Snapshots.RetainAfter = () => obstacle == "reader" ? 2 : long.MaxValue;
        machine.Write(bytes);
        Assert.That(machine.TakesIfDue(Everybody), Is.EqualTo(obstacle == "none" || bytes > 4 * machine.MaxLogBytes));
    }

    [Test]
    public void ALeaderThatSendsASnapshot_DoesNotPermitItselfANewOne([Values] bool isSending)
    {
        using Machine machine = new();
        machine.Lead();
        machine.Take();
        machine.Node.Step(server => _ = isSending && server.SendSnapshot(3));
        machine.Node.Rotation.TryAcquire();
        machine.Node.Step(machine.Node.Rotation.Decide);
        Assert.That(machine.Node.Rotation.PermittedNode, Is.EqualTo(isSending ? Nobody : 1));
    }

    [TestCase(2, 700_000, Nobody, true)]
    [TestCase(2, 100_000, Everybody, false)]
    [TestCase(15, 700_000, Everybody, false)]
    public void BeforeItsInterval_ASnapshotIsTakenOnlyIfTheDiskNeedsIt(int freeMiB, int bytes, int permit, bool takes)
    {
        using Machine machine = new(interval: 10_000_000);
        machine.Lead();
        machine.Write(bytes);
        machine.Disk.ReportedFreeBytes = freeMiB << 20;
        machine.Node.Files!.Log!.LookForRoom();
        machine.Node.Step(server => machine.Node.Disk.Check(server, machine.Node.Acknowledgers, canSnapshot: true));
        Assert.That(machine.TakesIfDue(permit), Is.EqualTo(takes));
    }

    [Test]
    public async Task BeforeTheFirstEntryAndAfterTheStop_NoSnapshotIsTaken()
    {
        using Machine machine = new();
        Assert.That(machine.Take(), Is.EqualTo("nothing has been applied yet"));
        machine.Lead();
        Task<string?> late = machine.Node.Snapshots.TakeAsync(keepsTail: false);
        machine.Node.Stop();
        machine.RunPending();
        Assert.That((await late, machine.Node.Files!.Snapshots.Exists), Is.EqualTo(("the node has stopped", false)));
    }

    [Test]
    public void BetweenASkippedEntryAndTheRecordOfItsSkip_NoSnapshotIsTaken([Range(2, 5)] int applied)
    {
        using Machine machine = new();
        machine.Lead(new LoggedSkip(new EntryPart(3, 0), LoggedAt: 5));
        while (machine.AppliedIndex < applied)
            machine.Write(1);

        Assert.That(machine.Take(), Is.EqualTo(applied is 3 or 4 ? "an entry is being skipped" : null));
    }

    [Test]
    public void ASnapshotThatBecomesObsoleteWhileItIsStored_CompactsNothing([Values] bool isObsolete)
    {
        using Machine machine = new();
        machine.Lead();
        machine.OnDirectorySynced = () => machine.Node.Files!.Snapshots.IsLocalSnapshotObsolete = isObsolete;
        machine.Take();
        Assert.That(machine.Node.Files!.Log!.Base.Index, Is.EqualTo(isObsolete ? 0 : 2));
    }

    [Test]
    public async Task AFailedSnapshot_IsNoFailureIfTheLeadersHasArrived([Values] bool receives, [Values] bool exports)
    {
        using Machine machine = new();
        using Barrier writer = new(2);
        machine.Lead();
        machine.InBackground = () =>
        {
            writer.SignalAndWait(TimeSpan.FromMinutes(1));
            writer.SignalAndWait(TimeSpan.FromMinutes(1));
            throw new IOException("full");
        };
        SnapshotManager snapshots = machine.Node.Snapshots;
        Task<string?> own = exports ? snapshots.ExportAsync("/data/export") : snapshots.TakeAsync(keepsTail: true);
        machine.RunPending();
        Assert.That(writer.SignalAndWait(TimeSpan.FromMinutes(1)), Is.True);
        if (receives)
            machine.Receive([1]);

        writer.SignalAndWait();
        Assert.That(await own.WaitAsync(TimeSpan.FromMinutes(1)), Is.EqualTo(receives && !exports ? null : "full"));
    }

    [Test]
    public void AWitnessThatReceivesOnlyMetadata_StoresASnapshotOfItsOwn()
    {
        using Machine machine = new();
        machine.Lead();
        machine.Receive([]);
        Assert.That((machine.AppliedIndex, machine.Node.Files!.Log!.Base.Index), Is.EqualTo((9, 9)));
        Assert.That(machine.Releases, Is.EqualTo(1));
        machine.Node.Close();
        machine.Disk.Crash(CrashKind.Lost, new Random(1));
        Assert.That(machine.Disk["/data/snapshot"].Content(), Is.EqualTo(new byte[] { 9 }));
    }

    [TestCase(50_000, false)]
    [TestCase(70_000, true)]
    public void ALogFarOverItsLimit_DoesNotWaitForItsTurn(int bytes, bool takes)
    {
        using Machine machine = new() { MaxLogBytes = 40_000 };
        machine.Lead();
        machine.Write(bytes);
        Assert.That(machine.TakesIfDue(Nobody), Is.EqualTo(takes));
    }

    [TestCase("none", 30_000, true)]
    [TestCase("transfer", 1000, false)]
    [TestCase("reader", 1000, true)]
    [TestCase("reader", 30_000, false)]
    public void AnOptionalSnapshot_WaitsForATransfer_OrAReaderThatWouldLoseEntries(string other, int bytes, bool takes)
    {
        using Machine machine = new() { MaxLogBytes = 40_000 };
        machine.Lead();
        machine.Take();
        if (other == "transfer")
            machine.Node.Step(static server => server.SendSnapshot(3));

        machine.Node.Snapshots.RetainAfter = () => other == "reader" ? 2 : long.MaxValue;
        machine.Write(bytes);
        machine.Node.Snapshots.IsRequested = static () => true;
        Assert.That(machine.TakesIfDue(Everybody), Is.EqualTo(takes));
    }

    [Test]
    public void AnOptionalSnapshot_WaitsAfterAFailureOfARegularOne()
    {
        using Machine machine = new();
        machine.Lead();
        machine.Disk.FailAt = machine.Disk.Steps + 1;
        Assert.That(machine.Take(), Is.Not.Null);
        machine.Node.Snapshots.IsRequested = static () => true;
        Assert.That(machine.TakesIfDue(Everybody), Is.False);
    }

    private readonly record struct Item(Action Run);

    private sealed class SmallDisk(Machine machine) : DelegatingDisk(machine.Disk)
    {
        public override long TotalBytes(string directory) => 16 << 20;

        public override void SyncDirectory(string path)
        {
            base.SyncDirectory(path);
            machine.OnDirectorySynced?.Invoke();
        }
    }

    /// <summary>Node 1 of three, without threads or links. Its snapshot is one byte: the index.</summary>
    private sealed class Machine : ApplyLoop<Item>, IReplicaHost<int>, ISnapshotFormat, IHoldHost
    {
        private RaftSnapshot? _received;

        public Machine(long? interval = null)
            : base("test loop", ApplyThreading.Manual)
        {
            ReplicaOptions options = new()
            {
                ProposalHeader = new ProposalHeader([0xFF]),
                TimeProvider = new ManualTime(),
                HoldHost = this,
                SnapshotInterval = interval is { } bytes ? _ => bytes : null,
                ConfigureLog = static log => log with { HasThread = false, Schedule = static _ => { } },
            };
            Node = new RaftReplica<int>(options, this, this, this);
            Node.Open(new ReplicaFiles("/data", "log", "snapshot", new SmallDisk(this)));
        }

        public RaftReplica<int> Node { get; }

        public FaultyDisk Disk { get; } = new();

        public Action? OnDirectorySynced { get; set; }

        /// <summary>If set, a snapshot is written on another thread, which first runs this.</summary>
        public Action? InBackground { get; set; }

        public int Releases { get; private set; }

        public long MaxLogBytes { get; init; } = 1 << 30;

        public AppliedProposals Proposals { get; } = new();

        public long EntryTime => 1;

        public byte SkipEntryKind => 0xFE;

        public long Environment => 0;

        public bool IsOffline => false;

        /// <summary>Wins an election, and applies entries 1 and 2.</summary>
        public void Lead(params LoggedSkip[] skips)
        {
            ReplicaFiles files = Node.Files!;
            files.SaveIdentity("cluster", 1, isFounding: false);
            HoldFile holds = new(files);
            holds.Skips.AddRange(skips);
            holds.Save();
            Node.Start(new RaftOptions());
            Node.Step(server => server.BootstrapTogether(
                [new(1, true, "", files.Identity.StoreId), new(2, true, "", 2), new(3, true, "", 3)]));
            Node.Step(static server => server.Campaign());
            Node.Step(static server => server.Receive(2, new VoteReply(server.Term, false, Granted: true, 2)));
            Commit();
        }

        public void Write(int bytes)
        {
            Node.Step(server => server.Propose(new byte[bytes], out _));
            Commit();
        }

        public string? Take()
        {
            Task<string?> done = Node.Snapshots.TakeAsync(keepsTail: false);
            RunPending();
            return done.GetAwaiter().GetResult();
        }

        public bool TakesIfDue(int permittedNode)
        {
            Node.Rotation.PermittedNode = permittedNode;
            Node.Snapshots.TakeIfDue();
            RunPending();
            return Node.Snapshots.Latest.Last == LastApplied;
        }

        public void Receive(byte[] file)
        {
            _received = new(new SnapshotId(new EntryId(9, 9), file.Length, 0), 0, Node.ConfigurationAt(AppliedIndex));
            Node.Step(server => server.Receive(
                2, new SnapshotRequest(9, 2, _received.Id, 0, 0, 0, _received.Configuration.Encode(), file)));
            RunPending();
        }

        public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members) => new(
            file =>
            {
                InBackground?.Invoke();
                file.WriteByte((byte)last.Index);
                return 0;
            },
            IsConcurrent: InBackground is not null, Release: () => Releases++);

        public string? Verify(Stream file, SnapshotId id) => null;

        public RaftSnapshot Load(SnapshotStore store) => _received!;

        public void OnCommitted(in LogEntry entry, ProposalId id, in int waiter)
        {
            EntryId applied = entry.Id;
            Enqueue(() => SetApplied(applied, 1));
        }

        public void OnReadConfirmed(in int reader) => throw new NotSupportedException();

        public void OnRefused(in int waiter, ProposalRefusal reason) => throw new NotSupportedException();

        public void OnLost(in int waiter, ProposalFate fate) => throw new NotSupportedException();

        public void Fail(Exception exception) => Assert.Fail(exception.ToString());

        public bool IsSupportedBy(int member) => true;

        public void OnLookAhead(in LogEntry entry) => throw new NotSupportedException();

        public void OnRunningCommandSkipped(EntryPart skipped) => throw new NotSupportedException();

        public void OnChanged()
        {
        }

        public override void Enqueue(Action action) => Enqueue(new Item(action));

        protected override WorkResult Execute(in Item work, bool isInline)
        {
            work.Run();
            return WorkResult.Done;
        }

        private void Commit()
        {
            Node.Files!.Log!.Syncer.SyncOnce();
            Node.Step(static server =>
                server.Receive(2, new AppendReply(server.Term, true, server.Cursors.Last, default, 0, 2)));
            RunPending();
        }
    }
}
