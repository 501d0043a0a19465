using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A follower of release 0.2.0 forwards proposals without an id until it has reached all members.</summary>
public sealed class ProposalsWithoutIdTests
{
    [Test]
    public void ALeader_AppendsIt_AndReturnsTheEntryIdWhileAFollowerRefusesIt([Values] bool leads)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new TestCounters());
        SimulatedRaftNode<long> receiver = cluster[leads ? 1 : 2];
        byte[] payload = TestCounters.Add(1, 1);
        byte[] frame = new byte[PeerCodec.HeaderSize + sizeof(long) + payload.Length];
        PeerCodec.Begin(frame, PeerFrame.Proposal).Put(77L).Put(payload).End();
        List<byte[]> sent = [];
        receiver.Process!.Sending = bytes => sent.Add(bytes.ToArray());

        receiver.Run(() => receiver.Node.Member.Receive(cluster[3].Node.NodeId, frame, new PeerFrameContext()));

        RaftLog log = receiver.Node.Member.Replica.Files!.Log!;
        ByteReader answer = PeerCodec.Open(sent.Single(bytes => PeerCodec.Kind(bytes) == PeerFrame.ProposalTaken));
        Assert.That((answer.Long(), (ProposeResult)answer.Byte(), answer.Id()),
            Is.EqualTo(leads ? (77L, ProposeResult.Accepted, log.Last) : (77L, ProposeResult.NotLeader, default)));
        if (leads)
            Assert.That(log.Slice(log.Last.Index, 1, long.MaxValue).Span[0].Payload.ToArray(), Is.EqualTo(payload));
    }
}
