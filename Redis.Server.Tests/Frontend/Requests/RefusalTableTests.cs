using System.Text;
using NUnit.Framework;
using Redis.Server.Protocol;
using static Redis.Server.Protocol.RefusalTraits;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>The texts here are those that released versions send, so they must keep their meaning.</summary>
[TestFixture]
internal sealed class RefusalTableTests
{
    private const RefusalTraits Unavailable = Retryable | WholeNode | NodeUnavailable;

    [TestCase("MOVED 7 host:1", Retryable | WholeNode | NotLeader | Transient | Redirects)]
    [TestCase("ASK 7 host:1", Retryable | Transient | Redirects)]
    [TestCase("TRYAGAIN", Retryable | NotLeader | Transient)]
    [TestCase("TRYAGAIN The slots have changed since the request was sent", Retryable | NotLeader | Transient)]
    [TestCase("TRYAGAIN Leadership is being transferred", Retryable | WholeNode | NotLeader | Transient)]
    [TestCase("TRYAGAIN Too many writes wait to be committed", NotLeader | Transient)]
    [TestCase("CLUSTERDOWN No raft leader", Unavailable | NotLeader | Transient)]
    [TestCase("CLUSTERDOWN The coordinator of the shard groups cannot be reached", Unavailable | NotLeader | Transient)]
    [TestCase("CLUSTERDOWN Hash slot is not served", NotLeader | Transient)]
    [TestCase("LOADING Redis is loading the dataset in memory", Unavailable | NotLeader | Transient)]
    [TestCase("NOTLEADER Failed to proxy command", Unavailable | NotLeader | Transient)]
    [TestCase("NOCLUSTER No Raft Cluster (joining now)", Unavailable)]
    [TestCase("ERR not leader", NotLeader)]
    [TestCase("TIMEOUT not committed yet", Transient)]
    [TestCase("OOM command not allowed", Transient)]
    [TestCase("MOVED", Transient)]
    [TestCase("BUSYKEY Target key name already exists.", None)]
    [TestCase("ERR syntax error", None)]
    public void AnErrorText_KeepsItsTraits(string text, RefusalTraits expected)
    {
        Refusal? refusal = Refusal.Parse(Encoding.ASCII.GetBytes($"-{text}\r\n"));
        RefusalTraits found = Enum.GetValues<RefusalTraits>().Where(trait => refusal?.Has(trait) == true)
            .Aggregate(None, (all, trait) => all | trait);

        Assert.That(found, Is.EqualTo(expected));
    }

    [Test]
    public void ARedirection_KeepsItsSlot_WithAnotherAddress()
    {
        Refusal ask = Refusal.Parse("-ASK 7 ::1:6379\r\n"u8)!;

        Assert.That((ask.Address, ask.To("::1:6380").Text), Is.EqualTo(("::1:6379", "ASK 7 ::1:6380")));
    }
}
