using System.Text;
using NUnit.Framework;
using Raft.Core.Simple;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary>Exact sequences of messages to node 1, which a random schedule rarely produces.</summary>
public sealed class MessageOrderTests
{
    private const long LaterTerm = 10;

    [Test]
    public void AVote_IsStored_AlsoIfTheTermWasStoredEarlier()
    {
        ListHost host = new SimpleCluster()[1].Start();
        EntryId last = host.Raft.Status().LastEntry;
        new Sender(2, host).Send(to => to.Send(1, new VoteRequest(LaterTerm, 2, EntryId.None, false, false)));
        host.Step();
        new Sender(3, host).Send(to => to.Send(1, new VoteRequest(LaterTerm, 3, last, false, false)));
        host.Step();
        Assert.That(host.Start().Raft.Status().VotedFor, Is.EqualTo(3));
    }

    [Test]
    public void ANewNode_StoresItsCluster_AlsoIfNothingElseHasChanged()
    {
        ListHost host = new ListHost(1, new Random(1)).Start();
        host.Step();
        new Sender(2, host, cluster: 7).Send(to => to.Send(1, new VoteRequest(1, 2, EntryId.None, true, false)));
        host.Step();
        List<RequestOutcome> founded = host.Request(host.Start().Raft.Bootstrap);
        host.Step();
        Assert.That(founded.Single(), Is.EqualTo(Rejected));
    }

    [Test]
    public void CommandsThatShortenTheLog_SurviveTheNextMessage()
    {
        ListHost host = new SimpleCluster(hasSnapshots: false)[1];
        EntryId common = host.Raft.Status().LastEntry;
        for (int i = 0; i < 20; i++)
            host.Propose("lost");

        host.Step();
        Sender leader = new(2, host);
        LogEntry kept = Command(common.Index + 1, "kept"), next = Command(common.Index + 2, "next");
        leader.Send(to => to.Send(1, new AppendRequest(LaterTerm, 2, common, 0, 0, new[] { kept })));
        leader.Send(to => to.Send(1, new AppendRequest(LaterTerm, 2, kept.Id, next.Index, 0, new[] { next })));
        host.Step();
        Assert.That(string.Join(',', host.State), Is.EqualTo("kept,next"));
    }

    [Test]
    public void OverwrittenCommands_StayOverwritten_AfterARestart([Values(1, 2, 20)] int overwritten)
    {
        ListHost host = new SimpleCluster(hasSnapshots: false)[1];
        EntryId common = host.Raft.Status().LastEntry;
        for (int i = 0; i < overwritten; i++)
            host.Propose("lost");

        host.Step();
        Assert.That(host.Raft.Status().LastEntry.Index, Is.EqualTo(common.Index + overwritten));
        LogEntry kept = Command(common.Index + 1, "kept");
        new Sender(2, host).Send(to => to.Send(1, new AppendRequest(LaterTerm, 2, common, 0, 0, new[] { kept })));
        host.Step();
        Assert.That(host.Start().Raft.Status().LastEntry, Is.EqualTo(kept.Id));
    }

    [Test]
    public void AnOutcome_SeesItsOwnCommand_AlsoIfASnapshotArrivesInItsBatch()
    {
        SimpleCluster cluster = new();
        string seen = "";
        cluster[1].Raft.Propose("a"u8, outcome => seen = $"{outcome} {cluster[1].State[^1]}");
        cluster.Run(2);
        SendSnapshot(cluster[1], "a,b", chunk: "a,b");
        cluster[1].Step();
        cluster[1].Step();
        Assert.That((seen, cluster[1].State[^1]), Is.EqualTo(("Succeeded a", "b")));
    }

    [Test]
    public void ADamagedSnapshot_IsDropped_AndTheNextIsInstalled()
    {
        ListHost host = new SimpleCluster()[1];
        SendSnapshot(host, "a,b", chunk: "a,x");
        host.Step();
        Assert.That(host.State, Is.Empty);
        SendSnapshot(host, "a,b", chunk: "a,b");
        host.Step();
        Assert.That(string.Join(',', host.State), Is.EqualTo("a,b"));
    }

    [Test]
    public void ANewerSnapshot_ReplacesAPartialOne()
    {
        ListHost host = new SimpleCluster()[1];
        SendSnapshot(host, "a,b", chunk: "a");
        SendSnapshot(host, "a,b,c", chunk: "a,b,c");
        host.Step();
        Assert.That(string.Join(',', host.State), Is.EqualTo("a,b,c"));
    }

    private static LogEntry Command(long index, string text) =>
        new(new EntryId(LaterTerm, index), EntryType.Application, Time: 0, Encoding.Latin1.GetBytes(text));

    private static void SendSnapshot(ListHost host, string state, string chunk)
    {
        SnapshotId id = StoredState.IdOf(new EntryId(LaterTerm, 100), Encoding.Latin1.GetBytes($"\0{state}"));
        byte[] members = host.Raft.Status().Configuration.Encode();
        SnapshotRequest request = new(LaterTerm, 2, id, 0, 0, 0, members, Encoding.Latin1.GetBytes($"\0{chunk}"));
        new Sender(2, host).Send(to => to.Send(1, request));
    }
}
