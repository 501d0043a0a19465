using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>A client that closes its sending side gets the replies that Redis gives, and no others.</summary>
[TestFixture(BurstTarget.Leader, Category = LongInGateAttribute.Categories)]
[TestFixture(BurstTarget.Followers)]
[TestFixture(BurstTarget.Redis, Category = "Long")]
internal sealed class HalfCloseTests(BurstTarget target) : BurstFixture(target)
{
    [TestCase("SUBSCRIBE a b", "[$subscribe, $a, :1] [$subscribe, $b, :2]")]
    [TestCase("PSUBSCRIBE a*; SSUBSCRIBE b; PUNSUBSCRIBE; SUNSUBSCRIBE b",
        "[$psubscribe, $a*, :1] [$ssubscribe, $b, :1] [$punsubscribe, $a*, :0] [$sunsubscribe, $b, :0]")]
    [TestCase("SUBSCRIBE a; PING; UNSUBSCRIBE; PING; QUIT",
        "[$subscribe, $a, :1] [$pong, $] [$unsubscribe, $a, :0] +PONG +OK")]
    [TestCase("SUBSCRIBE a; RESET; SET k v; GET k", "[$subscribe, $a, :1] +RESET +OK $v")]
    [TestCase("UNSUBSCRIBE", "[$unsubscribe, (nil), :0]")]
    [TestCase("SET k v; MONITOR", "+OK +OK")]
    [TestCase("CLIENT TRACKING ON; SET k v; GET k; CLIENT GETREDIR", "+OK +OK $v :0")]
    [TestCase("WATCH k; MULTI; INCR k; EXEC; GET k", "+OK +OK +QUEUED [:1] $1")]
    [TestCase("RPUSH q a b; BLPOP q 0; BRPOP q 0; LLEN q", ":2 [$q, $a] [$q, $b] :0")]
    [TestCase("MULTI; BLPOP q 0; EXEC; LPOP q 1", "+OK +QUEUED [(nil)] (nil)")]
    public void EveryRequest_IsAnswered(string requests, string replies) =>
        Assert.That(string.Join(' ', SendAndClose(Connect(), requests)), Is.EqualTo(replies));

    [Test]
    public void AWaitThatIsMet_IsAnswered() => Assert.That(
        string.Join(' ', SendAndClose(Connect(), "SET k v; WAIT 0 0; GET k")), Does.Match(@"^\+OK :\d \$v$"));

    [TestCase("UNSUBSCRIBE a", "[$unsubscribe, $a, :1]")]
    [TestCase("SUBSCRIBE c; PING", "[$subscribe, $c, :3] [$pong, $]")]
    [TestCase("UNSUBSCRIBE b a; QUIT", "[$unsubscribe, $b, :1] [$unsubscribe, $a, :0] +OK")]
    public void ASubscriber_KeepsItsSubscriptionsUntilItsLastReply(string requests, string replies)
    {
        Connection subscriber = Connect();
        subscriber.Call("SUBSCRIBE", "a");
        subscriber.Call("SUBSCRIBE", "b");

        Assert.That(string.Join(' ', SendAndClose(subscriber, requests)), Is.EqualTo(replies));

        Pass(100);
        Assert.That(ReplyText.Of(Connect().Call("PUBSUB", "CHANNELS")), Is.EqualTo("[]"));
    }

    [TestCase("BLPOP q 0")]
    [TestCase("BRPOP q 30")]
    [TestCase("BLMOVE q r LEFT LEFT 0")]
    [TestCase("BLMPOP 0 1 q LEFT")]
    [TestCase("BZPOPMIN q 0")]
    [TestCase("XREAD BLOCK 0 STREAMS q $")]
    [TestCase("WAIT 5 0")]
    [TestCase("WAITAOF 0 5 0")]
    public void ACommandThatBlocks_GetsNoReply_AndEndsThePipeline(string blocking)
    {
        Assert.That(SendAndClose(Connect(), $"SET k before; {blocking}; SET k after; SUBSCRIBE a"),
            Is.EqualTo(new[] { "+OK" }));

        Connection other = Connect();
        other.Call("RPUSH", "q", "job");
        Assert.That((other.Call("GET", "k").AsString, other.Call("LLEN", "q").AsString), Is.EqualTo(("before", "1")));
    }

    private static List<string> SendAndClose(Connection client, string requests)
    {
        client.Send(requests.Split("; ").Select(Request.Parse));
        client.EndSending();
        List<string> replies = [];
        while (client.Read() is { } reply)
            replies.Add(ReplyText.Of(reply));

        return replies;
    }
}
