using System.Buffers;
using BenchmarkDotNet.Attributes;
using Raft.Core;
using Raft.Core.Tests.Core;
using Raft.Storage;

namespace Benchmarks;

/// <summary>
/// The cost of <see cref="SimpleRaftServer"/> without I/O. An operation is one command of 100 bytes, and its cost is
/// the sum over three servers.
/// </summary>
public class SimpleServer
{
    private const int Operations = 1000;

    private readonly byte[] _command = new byte[100];
    private InstantCluster _bare = null!;
    private FrameHost[] _framed = null!;
    private SimpleHost[] _simple = null!;

    /// <summary>Commands that share a message.</summary>
    [Params(1, 100)]
    public int Batch { get; set; }

    [GlobalSetup]
    public void Elect()
    {
        _bare = new InstantCluster(voters: 3, _command.Length);
        _framed = new FrameHost[3];
        _simple = new SimpleHost[3];
        for (int id = 1; id <= 3; id++)
        {
            _framed[id - 1] = new FrameHost(id, _framed);
            _simple[id - 1] = new SimpleHost(id, _simple);
        }

        _framed[0].Server.Campaign();
        _simple[0].Server.Bootstrap(Succeed);
        _simple[0].Server.AddMember(2, Succeed);
        _simple[0].Server.AddMember(3, Succeed);
        for (int i = 0; i < 20; i++)
        {
            Array.ForEach(_framed, host => host.Step());
            Array.ForEach(_simple, host => host.Step());
        }
    }

    /// <summary>Messages are passed by reference, and no byte of a command is ever read or copied.</summary>
    [Benchmark(Description = "RaftServer alone", OperationsPerInvoke = Operations)]
    public long Bare()
    {
        for (int i = 0; i < Operations; i += Batch)
            _bare.Commit(Batch);

        _bare.Tidy();
        return _bare.Applied;
    }

    /// <summary>The least that a host with a network does. It stores nothing, and has no checksums.</summary>
    [Benchmark(Description = "RaftServer with frames", OperationsPerInvoke = Operations)]
    public long Framed()
    {
        for (int i = 0; i < Operations; i += Batch)
        {
            for (int j = 0; j < Batch; j++)
                _framed[0].Server.Propose(_command.AsSpan().ToArray(), out _);
            foreach (FrameHost host in _framed)
                host.Step();

            _framed[0].Step();
        }

        return _framed[0].Server.Cursors.Applied;
    }

    [Benchmark(Description = "SimpleRaftServer", OperationsPerInvoke = Operations)]
    public long Simple()
    {
        for (int i = 0; i < Operations; i += Batch)
        {
            for (int j = 0; j < Batch; j++)
                _simple[0].Server.Propose(_command, Succeed);
            foreach (SimpleHost host in _simple)
                host.Step();

            _simple[0].Step();
        }

        return _simple[0].Applied;
    }

    private static void Succeed(RequestOutcome outcome)
    {
        if (outcome != RequestOutcome.Succeeded)
            throw new InvalidOperationException($"A request has ended with {outcome}.");
    }

    private sealed class SimpleHost : ISimpleRaftSnapshotHost
    {
        private readonly SimpleHost[] _hosts;

        public SimpleHost(int id, SimpleHost[] hosts)
        {
            _hosts = hosts;
            Server = new SimpleRaftServer(id, this, [], new Random(id), new RaftOptions { KeptEntries = 0 });
        }

        public SimpleRaftServer Server { get; }
        public long Applied { get; private set; }

        public void Step() => Server.Step(TimeSpan.Zero);
        public void Send(int to, ReadOnlySpan<byte> message) => _hosts[to - 1].Server.Receive(message);
        public void Persist(ReadOnlySpan<byte> bytes, bool replace) { }
        public void Apply(long index, ReadOnlySpan<byte> command) => Applied = index;
        public byte[] SaveState() => [];
        public void LoadState(ReadOnlySpan<byte> state) { }
    }

    /// <summary>Runs the event loop of docs/raft-core.md.</summary>
    private sealed class FrameHost : IRaftCallbacks
    {
        private const int EntriesPerSnapshot = 6400; // as with SimpleRaftServer

        private readonly FrameHost[] _hosts;
        private readonly MemoryLog _log = new();
        private readonly ArrayBufferWriter<byte> _inbox = new();
        private readonly Queue<int> _senders = new();
        private readonly RaftFrameReader _reader = new();
        private readonly RaftFrameWriter _writer;
        private EntryId _applied;

        public FrameHost(int id, FrameHost[] hosts)
        {
            _hosts = hosts;
            _writer = new RaftFrameWriter(_inbox);
            Server = new(id, new RaftOptions { KeptEntries = 0 }, _log, this, new Random(id), new(id, 0, 0, null));
            Server.BootstrapTogether([.. Enumerable.Range(1, 3).Select(each => new Member(each, true, "", each))]);
        }

        public RaftServer Server { get; }

        public void Step()
        {
            Server.Periodic(TimeSpan.Zero);
            for (ReadOnlySpan<byte> rest = _inbox.WrittenSpan; _senders.TryDequeue(out int from);)
            {
                int length = RaftFrameReader.LengthOf(rest);
                _reader.Deliver(Server, from, rest[..length].ToArray());
                rest = rest[length..];
            }

            _inbox.ResetWrittenCount();
            Server.Replicate();
            Server.LogSynced(_log.Last);
            Server.EntriesApplied(_applied.Index);
            if (_applied.Index - _log.Base.Index > EntriesPerSnapshot)
                Server.SnapshotTaken(new SnapshotId(_applied, 1, 0));
        }

        public void Apply(in LogEntry entry) => _applied = entry.Id;
        public void Send(int to, in VoteRequest message) => To(to).Write(message);
        public void Send(int to, in VoteReply message) => To(to).Write(message);
        public void Send(int to, in AppendRequest message) => To(to).Write(message);
        public void Send(int to, in AppendReply message) => To(to).Write(message);
        public void Send(int to, in SnapshotRequest message) => To(to).Write(message);
        public void Send(int to, in SnapshotReply message) => To(to).Write(message);
        public void Send(int to, in TimeoutNow message) => To(to).Write(message);
        public void Send(int to, in ReadIndexRequest message) => To(to).Write(message);
        public void Send(int to, in ReadIndexReply message) => To(to).Write(message);
        public void PersistTermAndVote(long term, int votedFor) { }
        public void ReadReady(long readId) { }
        public void ReadsFailed() { }
        public void StateChanged(in RaftChange change) { }
        public void ConfigurationChanged(ClusterConfiguration configuration) { }
        public ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) => default;
        public void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) { }
        public void InstallSnapshot(RaftSnapshot snapshot) { }

        private RaftFrameWriter To(int node)
        {
            _hosts[node - 1]._senders.Enqueue(Server.NodeId);
            return _hosts[node - 1]._writer;
        }
    }
}
