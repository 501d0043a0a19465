using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Links;
using Raft.Storage.Node;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A follower of release 0.2.0 forwards proposals without an id until it has reached all members.</summary>
public sealed class ProposalsWithoutIdTests
{
    [Test]
    public void A_leader_appends_it_and_returns_the_entry_id_while_a_follower_refuses_it([Values] bool leads)
    {
        RaftNodeOptions options = new()
        {
            Directory = "/raft",
            Address = "n1:1",
            Disk = new MemoryDisk(),
            HasThreads = false,
            ConfigureLog = static log => log with { HasThread = false },
        };
        LinkToFollower network = new();
        StateMachineLoop<long> loop = new(new TestCounters(), new Watchers<long>(), options, NullLogger.Instance);
        using NodeMember member = new(options, (_, _) => network, loop, loop.Snapshots, NullLogger.Instance);
        using RaftReplica replica = member.Replica;
        replica.Open(options.OpenFiles());
        replica.Files!.SaveIdentity("cluster", nodeId: 1, isFounding: false);
        member.Start();
        if (leads)
            member.Step(static server => server.Bootstrap("n1:1"));

        byte[] payload = TestCounters.Add(1, 1);
        byte[] frame = new byte[PeerCodec.HeaderSize + sizeof(long) + payload.Length];
        PeerCodec.Begin(frame, PeerFrame.Proposal).Put(77L).Put(payload).End();
        member.Receive(from: 2, frame, new PeerFrameContext());

        RaftLog log = replica.Files.Log!;
        ByteReader answer = PeerCodec.Open(
            network.Wire.Frames.Single(sent => PeerCodec.Kind(sent) == PeerFrame.ProposalTaken));
        (long, ProposeResult, EntryId) taken = (answer.Long(), (ProposeResult)answer.Byte(), answer.Id());
        Assert.That(taken, Is.EqualTo((77L, leads ? ProposeResult.Accepted : ProposeResult.NotLeader, log.Last)));
        if (leads)
            Assert.That(log.Slice(log.Last.Index, 1, long.MaxValue).Span[0].Payload.ToArray(), Is.EqualTo(payload));
    }

    private sealed class LinkToFollower : INodeNetwork, IPeerLink
    {
        public LoneDriver.Wire Wire { get; } = new();

        public IFrameQueue? Queue => Wire;

        public LongAppends Appends { get; } = new(static () => null, int.MaxValue);

        public int LargeProposalBytes => int.MaxValue;

        public IFrameLane? OpenLane() => null;

        public IPeerLink? LinkTo(int nodeId) => nodeId == 2 ? this : null;

        public int ProtocolOf(int nodeId) => NodeCodec.HeadersVersion;

        public bool HasInbound(int nodeId) => true;

        public void AddInbound(int nodeId, SendQueue back) => throw new NotSupportedException();

        public void RemoveInbound(int nodeId, SendQueue back) => throw new NotSupportedException();

        public void SetAnnouncedAddress(int nodeId, string address) => throw new NotSupportedException();

        public void UpdateMembers(ClusterConfiguration configuration, int self)
        {
        }

        public void DisconnectRemoved(ClusterConfiguration committed)
        {
        }

        public void Flush()
        {
        }

        public void Dispose()
        {
        }
    }
}
