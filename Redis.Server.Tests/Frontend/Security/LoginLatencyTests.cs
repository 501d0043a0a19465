using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Of all that clients send on connecting, only the login and the first read wait for other nodes.</summary>
internal sealed class LoginLatencyTests
{
    private const string Library = "CLIENT SETINFO LIB-NAME lib;CLIENT SETINFO LIB-VER 1";

    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(40);

    private SimulatedCluster _cluster = null!;

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start();
        _cluster[1].Call("ACL SETUSER app on >secret ~* +@all");
        foreach (SimulatedNode from in _cluster.Nodes)
        {
            foreach (SimulatedNode to in _cluster.Nodes.Except([from]))
                _cluster.Network.Delay(from.Id, to.Id, RoundTrip / 2);
        }

        _cluster.RunFor(1000);
    }

    [TearDown]
    public void Stop() => _cluster.Dispose();

    // INFO, ROLE and CLIENT TRACKING take a round trip each, in case the user has just lost them.
    [TestCase("AUTH app secret;SELECT 1", false, 2)]
    [TestCase($"AUTH app secret;HELLO 3;CLIENT SETNAME a;{Library};SELECT 1;INFO;PING", false, 3)]
    [TestCase($"HELLO 3 AUTH app secret SETNAME a;{Library};CLIENT ID;CLIENT TRACKING ON;ROLE", false, 4)]
    [TestCase($"HELLO 3 AUTH app secret;AUTH app secret;{Library};CONFIG GET timeout;CLUSTER NODES;ECHO a", true, 2)]
    [TestCase($"HELLO 3;CLIENT SETNAME a;{Library};SELECT 1", false, 1)]
    [TestCase($"HELLO 3;CLIENT SETNAME a;{Library};SELECT 1", true, 1)]
    [LongInGate(DefaultCases = 1)]
    public void ANewConnection_HasItsFirstValueAfterFewRoundTrips(string greeting, bool isPipelined, int roundTrips)
    {
        string[] requests = [.. greeting.Split(';'), "GET k"];
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            TimeSpan start = _cluster.Now;
            using SimulatedClient client = node.Connect();
            string[] replies = isPipelined ? client.Pipeline(requests) : Array.ConvertAll(requests, client.Call);

            Assert.That(replies, Has.None.StartsWith("-"));
            Assert.That((_cluster.Now - start) / RoundTrip, Is.InRange(roundTrips, roundTrips + 0.5), $"n{node.Id}");
        }
    }

    [Test]
    public void PipelinedQuestionsForOptions_ShareOneBarrier_AndSeeAnAcknowledgedChange()
    {
        _cluster.Network.Delay(1, 2, 5 * RoundTrip);
        _cluster[1].Call("CONFIG SET maxmemory 123456789");
        TimeSpan start = _cluster.Now;

        Assert.That(_cluster[2].Connect().Pipeline("CONFIG GET maxmemory", "CONFIG GET port maxmem*"),
            Has.All.Contains("123456789"));
        Assert.That(_cluster.Now - start, Is.LessThan(6 * RoundTrip));
    }

    [Test]
    public void ARevokedPassword_IsRefusedByANodeThatLags([Values("AUTH", "HELLO 3 AUTH")] string login)
    {
        _cluster.Network.Delay(1, 2, 5 * RoundTrip);
        _cluster[1].Call("ACL SETUSER app resetpass >other");

        Assert.That(_cluster[2].Call($"{login} app secret"), Does.StartWith("-WRONGPASS"));
    }
}
