using NUnit.Framework;

namespace Raft.Core.Tests.Simple;

/// <summary>A joiner needs a snapshot of 2 MB, over a link of 250 KB a second, while the writes go on.</summary>
public sealed class SimpleCatchUpTests
{
    private const int StateBytes = 2_000_000;
    private const int BytesPerMillisecond = 250;
    private const int StepMilliseconds = 20;

    [TestCase(40, 0)]
    [TestCase(90, 0)]
    [TestCase(70, 5000)]
    public void AFollower_CatchesUp_IfItsLinkIsFasterThanTheWrites(int loadPercent, int loadingMilliseconds)
    {
        SlowLink link = new(loadPercent, loadingMilliseconds);
        while (link.Added is not RequestOutcome.Succeeded && link.Now < 300_000)
            link.Step();

        Assert.That((link.Added, link.Joiner.Loads), Is.EqualTo((RequestOutcome.Succeeded, 1)));
        Assert.That(link.Warnings, Is.Empty);
    }

    [Test]
    public void TheLog_StaysBounded_AndAWarningAppears_IfTheLinkIsTooSlow([Values(150, 500)] int loadPercent)
    {
        SlowLink link = new(loadPercent, loadingMilliseconds: 0);
        while (link.Now < 160_000 * 100 / loadPercent)
        {
            link.Step();
            RaftStatus status = link.Leader.Raft.Status();
            Assert.That((status.LastEntry.Index - status.LogBase.Index) * link.CommandBytes < 10 * StateBytes);
            Assert.That(link.Leader.Raft.Stored.Length < 6 * StateBytes);
        }

        Assert.That(link.Warnings.Single(), Does.StartWith("Node 2 needs one snapshot after another"));
    }

    private sealed class SlowLink
    {
        private readonly Queue<(long Due, byte[] Bytes)> _toJoiner = [];
        private readonly int _loadingMilliseconds;
        private long _bytesQueued;
        private long _busyUntil;

        public SlowLink(int loadPercent, int loadingMilliseconds)
        {
            _loadingMilliseconds = loadingMilliseconds;
            CommandBytes = (BytesPerMillisecond * StepMilliseconds * loadPercent / 100) - 21;
            Leader = new Host(1, Enqueue);
            Joiner = new Host(2, bytes => Leader.Raft.Receive(bytes));
            Leader.Raft.Bootstrap(_ => { });
            while (Leader.Raft.Status().Snapshot is null)
                Step();

            Add();
        }

        public Host Leader { get; }

        public Host Joiner { get; }

        public int CommandBytes { get; }

        public long Now { get; private set; }

        public RequestOutcome? Added { get; private set; }

        public HashSet<string> Warnings { get; } = [];

        public void Step()
        {
            Now += StepMilliseconds;
            Leader.Raft.Propose(new byte[CommandBytes], _ => { });
            Leader.Raft.Step(TimeSpan.FromMilliseconds(Now));
            Warnings.UnionWith(Leader.Raft.Status().Warnings);
            if (Now < _busyUntil)
                return;

            while (_toJoiner.TryPeek(out (long Due, byte[] Bytes) message) && message.Due <= Now)
                Joiner.Raft.Receive(_toJoiner.Dequeue().Bytes);

            int loads = Joiner.Loads;
            Joiner.Raft.Step(TimeSpan.FromMilliseconds(Now));
            _busyUntil = Now + ((Joiner.Loads - loads) * _loadingMilliseconds);
        }

        private void Add() => Leader.Raft.AddMember(2, outcome =>
        {
            Added = outcome;
            if (outcome == RequestOutcome.Unknown)
                Add();
        });

        private void Enqueue(byte[] bytes)
        {
            _bytesQueued = Math.Max(_bytesQueued, Now * BytesPerMillisecond) + bytes.Length;
            _toJoiner.Enqueue((_bytesQueued / BytesPerMillisecond, bytes));
        }
    }

    /// <summary>Stores nothing, because these nodes never restart.</summary>
    private sealed class Host : ISimpleRaftSnapshotHost
    {
        private static readonly byte[] State = new byte[StateBytes];

        private readonly Action<byte[]> _send;

        public Host(int id, Action<byte[]> send)
        {
            _send = send;
            Raft = new SimpleRaftServer(id, this, [], new Random(id), new RaftOptions { KeptEntries = 10 });
        }

        public SimpleRaftServer Raft { get; }

        public int Loads { get; private set; }

        public void Send(int to, ReadOnlySpan<byte> message) => _send(message.ToArray());

        public void Persist(ReadOnlySpan<byte> bytes, bool replace) { }

        public void Apply(long index, ReadOnlySpan<byte> command) { }

        public byte[] SaveState() => State;

        public void LoadState(ReadOnlySpan<byte> state) => Loads++;
    }
}
