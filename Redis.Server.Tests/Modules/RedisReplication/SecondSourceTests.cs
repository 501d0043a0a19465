using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Loading;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A leader may propose what one source has sent after the entry in which REPLICAOF names another.</summary>
internal sealed class SecondSourceTests : FollowingSimulation
{
    private const int ValueLength = 600;

    private static IEnumerable<byte> Steps => Enum.GetValues<SourceStep>().Cast<byte>();

    /// <summary>Each step would have an effect if it were the present source's, in one of the two phases.</summary>
    [Test]
    public void AStepOfTheFormerSource_ChangesNothing([ValueSource(nameof(Steps))] byte step, [Values] bool isCopying)
    {
        Follow();
        long formerId = SourceOf(Cluster[1])!.SourceId;
        SimulatedSource second = NewOtherSource();
        if (isCopying)
        {
            Cluster[1].Call($"REPLICAOF {second.Host} {SimulatedNode.Port}");
            Cluster.RunUntil(() => CopyOf(Cluster[1]) is not null);
        }
        else
        {
            Follow(second);
        }

        IncomingCopy? copy = CopyOf(Cluster[1]);
        ReplicationSource before = SourceOf(Cluster[1])!;
        byte[] data = (SourceStep)step switch
        {
            SourceStep.Commands => RespClient.Request(["SET", "former", "1"]),
            SourceStep.Promoted => ByteText.Encode(second.Id),
            _ => ByteText.Encode(new string('f', 40)),
        };
        byte[] payload = SourcePayload.Build((SourceStep)step, formerId, before.Offset, data);
        (ReplicationSource?, IncomingCopy?)? after = null;

        Cluster[1].Post(() => Cluster[1].Server.Host.Consensus.ProposeAsLeader(
            payload, _ => after = (SourceOf(Cluster[1]), CopyOf(Cluster[1]))));

        Cluster.RunUntil(() => after is not null);
        Assert.That(after, Is.EqualTo((before, copy)));
        CatchUp(second);
        AssertHasOnlyDataOfOtherSource();
    }

    [Test]
    public void AChangeOfSource_WhileTheFirstStreams_AndCommitsAreSlow_LeavesOnlyTheSecondsData()
    {
        SimulatedSource first = Follow(), second = NewOtherSource();
        Cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(200));
        Cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(200));
        using SimulatedClient client = Cluster[1].Connect();
        client.Send($"REPLICAOF {second.Host} {SimulatedNode.Port}");
        Cluster.RunFor(20);
        long replicaOf = Cluster[1].LastIndex;

        first.Execute(["write", "3"]);
        Cluster.RunUntil(() => Cluster[1].LastIndex > replicaOf);
        Assert.That(client.Available, Is.Zero, "the entry of the first source follows that of REPLICAOF");

        Assert.That(client.Read(), Is.EqualTo("OK"));
        CatchUp(second);
        AssertHasOnlyDataOfOtherSource();
    }

    private static IncomingCopy? CopyOf(SimulatedNode node) => DataReplacement.Of(node.Server.Context).Copy;

    /// <summary>It has another id, and one key, whose copy takes many chunks.</summary>
    private SimulatedSource NewOtherSource()
    {
        SimulatedSource source = NewSource();
        source.Execute(["restart"]);
        for (int length = 1; length < ValueLength; length++)
            source.Execute(["write", "1"]);

        return source;
    }

    private void AssertHasOnlyDataOfOtherSource()
    {
        Assert.That(Cluster[1].Call("KEYS *"), Is.EqualTo("[n1]"));
        Assert.That(Cluster[1].Call("GET n1"), Is.EqualTo(new string('1', ValueLength)));
        AssertAlike();
    }
}
