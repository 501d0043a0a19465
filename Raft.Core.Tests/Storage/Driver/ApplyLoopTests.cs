using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>
/// The low-level node of one member, through its public API. A waiter is a number, and so is its entry.
/// </summary>
[Category("Threads")]
public sealed class ApplyLoopTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    [Test]
    public void AnIdleLoop_RunsWorkInline()
    {
        using Machine machine = new(ApplyThreading.Inline);
        Thread? thread = null;
        machine.Post(() => thread = Thread.CurrentThread);
        Assert.That(thread, Is.SameAs(Thread.CurrentThread));
    }

    [Test]
    public void ABacklog_MovesToTheDedicatedThreadInOrder()
    {
        using Machine machine = new(ApplyThreading.Inline);
        List<(int Number, Thread Thread)> done = [];
        for (int i = 0; i < 5000; i++)
        {
            int number = i;
            machine.Enqueue(() => done.Add((number, Thread.CurrentThread)));
        }

        machine.Invoke(static () => { });
        Assert.That(done.Select(one => one.Number), Is.EqualTo(Enumerable.Range(0, 5000)));
        Assert.That((done[0].Thread, done[^1].Thread.Name), Is.EqualTo((Thread.CurrentThread, "test loop")));
        Assert.That(machine.HandOverCount, Is.EqualTo(1));
    }

    [Test]
    public void AnException_FailsTheReplicaAndNothingRunsAfterIt()
    {
        using Machine machine = new(ApplyThreading.Inline);
        bool hasRun = false;
        machine.Enqueue(static () => throw new InvalidDataException());
        machine.Post(() => hasRun = true);

        Assert.That(machine.Failure, Is.InstanceOf<InvalidDataException>());
        Assert.That(() => machine.Invoke(() => hasRun = true), Throws.InstanceOf<OperationCanceledException>());
        Assert.That(hasRun, Is.False);
    }

    [Test]
    public async Task AJobInSlices_LetsOtherWorkRunBetweenThem()
    {
        using Machine machine = new(ApplyThreading.Dedicated);
        List<string> done = [];
        await Task.Run(() => machine.InvokeInSlices(
            () =>
            {
                done.Add("slice");
                machine.Enqueue(() => done.Add("other"));
                return done.Count > 2;
            },
            static () => false)).WaitAsync(Deadline);

        machine.Invoke(static () => { });
        Assert.That(done, Is.EqualTo(new[] { "slice", "other", "slice", "other" }));
    }

    [Test]
    public void AReadInABatch_SeesEarlierBatches_ButNotTheWritesAfterIt()
    {
        using Machine machine = new(ApplyThreading.Manual);
        machine.Start();
        machine.Write(first: 1, count: 2);
        machine.Node.Submit(BatchContent.Reads | BatchContent.Proposals, machine.Node, static (_, node) =>
        {
            node.RequestRead(-1);
            node.Append(new byte[] { 3 }, 3, out EntryId _);
        });
        machine.Settle();

        Assert.That(machine.Answered, Is.EqualTo(new[] { 1, 2, -1, 3 }));
    }

    [Test]
    public void ABatch_AllocatesNothingPerRequest()
    {
        const int requests = 500;
        using Machine machine = new(ApplyThreading.Manual);
        machine.Start();
        long least = long.MaxValue;
        for (int round = 0; round < 10; round++)
        {
            machine.Answered.Clear();
            long before = GC.GetAllocatedBytesForCurrentThread();
            machine.Write(first: 1, requests);
            least = Math.Min(least, GC.GetAllocatedBytesForCurrentThread() - before);
            Assert.That(machine.Answered, Has.Count.EqualTo(requests));
        }

        Assert.That(least, Is.LessThan(8 * requests), "the smallest object has 24 bytes");
    }

    [Test]
    public async Task ASnapshotThatCannotBeWritten_LeavesTheLogAndTheReplicaRunning()
    {
        using Machine machine = new(ApplyThreading.Manual);
        machine.Start();
        machine.Write(first: 1, count: 1);
        Task<string?> taking = machine.Node.Snapshots.TakeAsync(keepsTail: false);
        machine.Settle();

        Assert.That(await taking.WaitAsync(Deadline), Is.EqualTo("No space left"));
        Assert.That(machine.Node.Snapshots.ConsecutiveFailures, Is.EqualTo(1));
        Assert.That(machine.Node.Files!.Log!.Base.Index, Is.Zero);
        machine.Write(first: 2, count: 1);
        Assert.That(machine.Answered, Is.EqualTo(new[] { 1, 2 }));
    }

    private readonly record struct Item(LogEntry Entry, int Waiter, Action? Action);

    private sealed class Machine : ApplyLoop<Item>, IReplicaHost<int>, ISnapshotFormat
    {
        private readonly TemporaryDirectory _directory = new();
        private bool _isDisposed;

        public Machine(ApplyThreading threading)
            : base("test loop", threading)
        {
            ReplicaOptions options = new()
            {
                ProposalHeader = new ProposalHeader([0xFF]),
                PoolsPayloads = true,
                ConfigureLog = static log => log with { HasThread = false, Fsync = false },
            };
            Node = new RaftReplica<int>(options, this, this, this);
        }

        public RaftReplica<int> Node { get; }

        public List<int> Answered { get; } = [];

        public Exception? Failure { get; private set; }

        public long EntryTime => 1;

        public long MaxLogBytes => 1 << 30;

        public AppliedProposals Proposals { get; } = new();

        public void Start()
        {
            ReplicaFiles files = new(_directory.Path, "log", "snapshot");
            files.SaveIdentity("cluster", nodeId: 1, isFounding: false);
            Node.Open(files);
            Node.Start(new RaftOptions());
            Node.Step(static server => server.Bootstrap("n1:1"));
            Settle();
        }

        public void Write(int first, int count)
        {
            Node.Submit(BatchContent.Proposals, (Node, first, count), static (_, batch) =>
            {
                for (int waiter = batch.first; waiter < batch.first + batch.count; waiter++)
                {
                    Memory<byte> payload = batch.Node.AllocatePayload(1);
                    payload.Span[0] = (byte)(waiter % 100);
                    batch.Node.Append(payload, waiter, out EntryId _);
                }
            });
            Settle();
        }

        public void Settle()
        {
            while (Node.Files!.Log!.Syncer.TakeRequest())
                Node.Files.Log.Syncer.SyncOnce();

            RunPending();
        }

        public void OnCommitted(in LogEntry entry, ProposalId id, in int waiter) =>
            Enqueue(new Item(entry, waiter, null));

        public void OnReadConfirmed(in int reader) => Enqueue(new Item(default, reader, null));

        public void OnRefused(in int waiter, ProposalRefusal reason) => Assert.Fail($"{waiter} is refused: {reason}");

        public void OnLost(in int waiter, ProposalFate fate) => Assert.Fail($"{waiter} is lost: {fate}");

        public void Fail(Exception exception) => Failure = exception;

        public override void Enqueue(Action action) => Enqueue(new Item(default, 0, action));

        public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members) =>
            new(static _ => throw new IOException("No space left"));

        public string? Verify(Stream file, SnapshotId id) => throw new NotSupportedException();

        public RaftSnapshot Load(SnapshotStore store) => throw new NotSupportedException();

        protected override WorkResult Execute(in Item work, bool isInline)
        {
            work.Action?.Invoke();
            if (work.Entry.Index > 0)
                SetApplied(work.Entry.Id, work.Entry.Time);

            if (work.Waiter != 0)
                Answered.Add(work.Waiter);

            return WorkResult.Done;
        }

        protected override void Dispose(bool disposing)
        {
            base.Dispose(disposing);
            if (!_isDisposed)
            {
                _isDisposed = true; // the replica disposes of its loop again
                Node.Dispose();
                _directory.Dispose();
            }
        }
    }
}
