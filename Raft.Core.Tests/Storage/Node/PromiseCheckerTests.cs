using NUnit.Framework;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Node 3 sends what its disk does not have, and the simulator must notice that.</summary>
internal sealed class PromiseCheckerTests
{
    private static readonly Dictionary<string, Action<IFrameQueue, EntryId>> Messages = new()
    {
        ["term"] = (queue, last) => PeerCodec.Write(queue, new ReadIndexRequest(last.Term + 1, 1)),
        ["candidacy"] = (queue, last) => PeerCodec.Write(queue, new VoteRequest(last.Term, 3, last, false, false)),
        ["vote"] = (queue, last) => PeerCodec.Write(queue, new VoteReply(last.Term, false, Granted: true, 0), 0),
        ["entry"] = (queue, last) =>
            PeerCodec.Write(queue, new AppendReply(last.Term, Success: true, last.Index, default, 0, 0), 0, default),
        ["announcement"] = (queue, last) =>
            PeerCodec.Write(queue, new AppendRequest(last.Term, 3, last, 0, 0, default) { Announced = last.Index }, 0),
        ["snapshot"] = (queue, last) =>
            PeerCodec.Write(queue, new SnapshotReply(last.Term, new SnapshotId(last, 1, 0), 1, Installed: true, 0, 0)),
    };

    private static IEnumerable<string> Promises => Messages.Keys;

    [TestCaseSource(nameof(Promises))]
    public void APromiseThatIsNotSynced_FailsTheSimulation(string promise)
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(3, _ => new ScriptedMachine());
        cluster.ComparesStatesAtEnd = false;
        cluster[3].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[1].Propose(1);
        cluster.RunFor(10);
        IFrameQueue queue = cluster[3].Node.Member.Network.LinkTo(cluster[2].Node.NodeId)!.Queue!;
        EntryId unsynced = cluster[3].OpenFiles!.Log!.Last;

        cluster[3].Post(() => cluster[3].Node.Member.Step(_ => Messages[promise](queue, unsynced)));

        Assert.That(() => cluster.RunFor(1),
            Throws.TypeOf<SimulationException>().With.Message.StartsWith("promise: n3 sends"));
    }
}
