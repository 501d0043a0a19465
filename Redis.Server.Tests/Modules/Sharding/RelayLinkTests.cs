using System.Reflection;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

internal sealed class RelayLinkTests : FreshSimulation
{
    [Test]
    public void AnEndedSession_IsForgottenAtItsLastReply_EvenIfItsClientHasANewOne()
    {
        Cluster[1].Connect().Call("CLIENT SETNAME relayed");
        ModuleContext node = Cluster[1].Server.Parts;
        RequestQueue queue = node.Clients.All.Single(client => client.Info.Name == "relayed").Requests;
        RelayCandidate[] blocking = [new(RelayTraits.Writes, "request"u8.ToArray(), 1, MayBlock: true, null, null)];
        long first = 0;
        long[] left = [];

        Cluster[1].Post(() =>
        {
            ForwardingCounters counters = new();
            using GroupRelay owner =
                new(null!, null!, node.Options, null!, null!, node.ApplyLoop, counters, NullLogger.Instance);
            RelayLink link = new("other", "other:6379", new TaskCompletionSource<Transport>().Task, node.ApplyLoop,
                counters, owner, NullLogger.Instance);
            link.Send(queue, blocking);
            first = SessionsOf(link).Single();
            link.OnInputEnded(queue);
            link.Send(queue, blocking);

            byte[] reply =
            [
                0, 0, 0, 0, (byte)RelayFrame.Reply, .. BitConverter.GetBytes(first), .. BitConverter.GetBytes(1L),
                .. "*-1\r\n"u8,
            ];
            ((IPeerReceiver)link).Receive(0, reply, new PeerFrameContext());
            left = SessionsOf(link);
        });
        Cluster.RunFor(10);

        Assert.That(left, Has.Length.EqualTo(1).And.No.Member(first));
    }

    private static long[] SessionsOf(RelayLink link) =>
    [
        .. ((Dictionary<long, RelayCircuit>)typeof(RelayLink)
            .GetField("_byId", BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(link)!).Keys,
    ];
}
