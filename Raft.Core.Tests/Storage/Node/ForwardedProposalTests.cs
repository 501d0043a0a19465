using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// How a leader handles forwarded proposals that it refuses or defers. Tests of complete nodes rarely reach these
/// cases, and even more rarely lose the reply too.
/// </summary>
internal sealed class ForwardedProposalTests
{
    private Leader _leader = null!;

    [SetUp]
    public void Elect() => _leader = new Leader();

    [Test]
    public void ARetransmittedProposal_GetsTheSameRefusal()
    {
        _leader.Verdicts[2] = ProposalRefusal.Aborted;
        _leader.Receive(isFirst: true, oldest: 1, 1, 2, 3);
        _leader.Verdicts.Clear();
        _leader.Receive(isFirst: true, oldest: 1, 1, 2, 3);

        Assert.That(_leader.Appended, Is.EqualTo(new long[] { 1, 3 }));
        Assert.That(_leader.Refusals,
            Is.EqualTo(new[] { (2L, ProposalRefusal.Aborted), (2L, ProposalRefusal.Aborted) }));
    }

    [Test]
    public void NoProposal_OvertakesADeferredOne()
    {
        _leader.Verdicts[2] = ProposalRefusal.Deferred;
        _leader.Receive(isFirst: true, oldest: 1, 1, 2, 3);
        Assert.That(_leader.Appended, Is.EqualTo(new long[] { 1 }), "in the same frame");
        Assert.That(_leader.Refusals, Is.EqualTo(new[] { (2L, ProposalRefusal.Deferred) }));

        _leader.Verdicts.Clear();
        _leader.Receive(isFirst: false, oldest: 1, 4);
        Assert.That(_leader.Appended, Is.EqualTo(new long[] { 1 }), "in a frame that was under way");

        _leader.Receive(isFirst: true, oldest: 1, 1, 2, 3, 4);
        Assert.That(_leader.Appended, Is.EqualTo(new long[] { 1, 2, 3, 4 }));
    }

    [Test]
    public void AFrameWhosePredecessorWasLost_IsNotAccepted()
    {
        _leader.Receive(isFirst: false, oldest: 1, 2);
        Assert.That(_leader.Appended, Is.Empty);
    }

    [Test]
    public void DeduplicationStateOfAnEarlierTerm_IsDiscarded()
    {
        ProposalDeduplicator taken = new();
        taken.Begin(term: 2, session: 7, oldest: 1, isFirst: true)!.RecordAppended(1);
        Assert.That(taken.Begin(term: 4, session: 7, oldest: 2, isFirst: false), Is.Null,
            "its first frame has not come");
        Assert.That(taken.Begin(term: 4, session: 7, oldest: 1, isFirst: true)!.IsNew(1, out _));
    }

    /// <summary>
    /// Node 1, with admission rules set by the test, and its connection to node 2. A proposal is its sequence number.
    /// </summary>
    private sealed class Leader : IProposalAdmission<int>, IPeerLinks, IPeerLink, IFrameQueue
    {
        private const long Run = 7;

        private readonly LoneServer _node = new(term: 1, votedFor: 0);
        private readonly ProposalHeader _names = new([0xFF]);
        private readonly List<byte[]> _frames = [];
        private readonly ForwardedProposalHandler<int> _intake;
        private readonly long _before;

        public Leader()
        {
            _node.BecomeLeader();
            _before = _node.Last.Index;
            _intake = new ForwardedProposalHandler<int>(new PayloadPacker(isPooled: false), this, _names, this);
        }

        public Dictionary<long, ProposalRefusal> Verdicts { get; } = [];

        public List<(long Number, ProposalRefusal Reason)> Refusals { get; } = [];

        public IEnumerable<long> Appended => Enumerable.Range(1, (int)(_node.Last.Index - _before))
            .Select(later => _names.SequenceOf(_node.Slice(_before + later, 1, 0).Span[0].Payload.Span));

        IFrameQueue IPeerLink.Queue => this;

        LongAppends IPeerLink.Appends => throw new NotSupportedException();

        int IPeerLink.LargeProposalBytes => int.MaxValue;

        public void Receive(bool isFirst, long oldest, params byte[] numbers)
        {
            List<ForwardedEntry> entries = [];
            foreach (byte number in numbers)
            {
                entries.Add(new ForwardedEntry(_names.Wrap(Run, [number]), null));
                _names.SetSequence(entries[^1].Payload, number);
            }

            ForwardingCodec.Write(this, new ForwardingFrameInfo(_node.Server.Term, Run, oldest, isFirst), entries);
            ByteReader request = PeerCodec.Open(_frames[0]);
            // only rules look at the log
            _intake.Receive(_node.Server, log: null!, from: 2, ref request, mayKeep: true);
            foreach (byte[] frame in _frames.Skip(1))
            {
                ByteReader answer = PeerCodec.Open(frame);
                (_, long number, ProposalRefusal reason) = ForwardingCodec.ReadRefusal(ref answer);
                Refusals.Add((number, reason));
            }

            _frames.Clear();
        }

        ProposalRefusal IProposalAdmission<int>.Admit(
            RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload) =>
            Verdicts.GetValueOrDefault(payload[0]);

        void IFrameQueue.Append<TState>(int length, in TState state, SpanWriter<TState> write)
        {
            _frames.Add(new byte[length]);
            write(_frames[^1], state);
        }

        IPeerLink IPeerLinks.LinkTo(int nodeId) => this;

        ProposalRefusal IProposalAdmission<int>.Admit(RaftServer server, RaftLog log, in int waiter) =>
            throw new NotSupportedException();

        bool IProposalAdmission<int>.TryGetCondition(in int waiter, bool wasSent, out IProposalCondition? condition) =>
            throw new NotSupportedException();

        void IPeerLinks.UpdateMembers(ClusterConfiguration configuration, int self) =>
            throw new NotSupportedException();

        void IPeerLinks.Flush() => throw new NotSupportedException();

        IFrameLane IPeerLink.OpenLane() => throw new NotSupportedException();
    }
}
