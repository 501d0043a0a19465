using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.ProxyLinks;

/// <summary>Subscriptions that a proxy continues at another node.</summary>
internal sealed class ResumeTests() : LinkSimulation("--notify-keyspace-events E$")
{
    private const string Lost = "-RESUMELOST this node lacks messages since that position";

    private static readonly string[] Subscriptions = ["SUBSCRIBE c", "PSUBSCRIBE c* __keyevent@*", "SSUBSCRIBE s"];

    private static readonly string[] Publishing =
    [
        "PUBLISH c 1", "SPUBLISH s 2", "SET k v", "PUBLISH other 3",
        "EVAL \"redis.call('PUBLISH', 'cx', 4) redis.call('SPUBLISH', 's', 5)\" 0",
    ];

    private static readonly string[] Messages =
    [
        "[message, c, 1]", "[pmessage, c*, c, 1]", "[smessage, s, 2]",
        "[pmessage, __keyevent@*, __keyevent@0__:set, k]", "[pmessage, c*, cx, 4]", "[smessage, s, 5]",
    ];

    [Test]
    public void ASubscriber_GetsEveryMessageOnce([Values(2, 3)] int protocol, [Values] bool isPlanned)
    {
        SimulatedClient old = Link(Cluster[2], $"HELLO {protocol}");
        old.Send(Subscriptions);
        Cluster.RunFor(100);
        Publish();
        List<string> before = Drain(old);
        if (isPlanned)
            Cluster[2].Stop();
        else
            Cluster[2].Crash();

        Cluster.RunUntil(() => old.IsClosed);
        before.AddRange(Drain(old));
        Publish();

        // The leader stops counting the lost node's subscribers.
        Cluster.RunFor(20_000);
        SimulatedClient next = Link(Cluster[3], $"HELLO {protocol}", $"RAFT.RESUME {LastPosition(before)}");
        next.Send(Subscriptions);
        Cluster.RunFor(100);
        Publish();
        Assert.That(Drain(next), Has.Count.EqualTo(4).And.All.Contain("subscribe, "));
        next.Send("RAFT.RESUME");
        List<string> replayed = Drain(next);
        Publish();

        Assert.That(before[0], Does.StartWith("[at, "));
        Assert.That(before.Where(IsMessage), Is.EqualTo(Messages));
        Assert.That(replayed[..^2], Is.EqualTo(Messages.Concat(Messages)));
        Assert.That((replayed[^2][..5], replayed[^1]), Is.EqualTo(("[at, ", "OK")));
        Assert.That(Drain(next).Where(IsMessage), Is.EqualTo(Messages));
    }

    [Test]
    public void EveryPosition_DividesTheMessages_AndPrecedesTheNextReply()
    {
        SimulatedClient old = Link(Cluster[2], "HELLO 3");
        old.Send("SUBSCRIBE c");
        Cluster.RunFor(100);
        old.Send([.. Enumerable.Range(0, 6).Select(i => $"PUBLISH c {i}"), "PING"]);
        List<string> frames = Drain(old);

        Assert.That(frames.Where(IsMessage).Count(), Is.EqualTo(6));
        foreach ((int at, string frame) in frames.Index())
        {
            if (IsMessage(frame))
                Assert.That(frames[at + 1], Does.StartWith("[at, "));
            else if (frame.StartsWith("[at, ", StringComparison.Ordinal))
                Assert.That(Resume(LastPosition([frame])).Where(IsMessage), Is.EqualTo(frames[at..].Where(IsMessage)));
        }
    }

    [Test]
    public void AQuietSubscriber_GetsNewerPositions_OnlyWhileTheLogAdvances()
    {
        SimulatedClient link = Link(Cluster[2]);
        link.Send("SUBSCRIBE c");
        Cluster.RunFor(3000);
        string first = LastPosition(Drain(link));
        Cluster.RunFor(3000);
        Assert.That(link.Available, Is.Zero);

        Cluster.Leader.Call("PUBLISH other m");
        Cluster.RunFor(1100);
        Assert.That(LastPosition(Drain(link)), Is.Not.EqualTo(first));
    }

    [Test]
    public void AnUnconfirmedSubscription_GetsNothingFromBeforeItsCall()
    {
        SimulatedClient next = Link(Cluster[3]);
        Cluster.Leader.Connect().Pipeline("DEL none", "PUBLISH c early");
        Cluster.RunFor(500);
        Cluster.Leader.Call("PUBLISH c late");

        next.Send("RAFT.RESUME AGO 200", "SUBSCRIBE c", "RAFT.RESUME");
        Assert.That(Drain(next).Where(IsMessage), Is.EqualTo(["[message, c, late]"]));
    }

    [Test]
    public void ANodeThatLacksMessages_SaysSo([Values("restarted", "foreign", "output")] string cause)
    {
        SimulatedClient old = Link(Cluster[2]);
        old.Send("SUBSCRIBE c");
        string position = LastPosition(Drain(old));
        Cluster.Leader.Call($"PUBLISH c {new string('m', 500_000)}");
        Cluster.Converge();
        if (cause == "restarted")
        {
            Cluster[3].Compact();
            Cluster[3].Restart();
            Cluster.RunFor(3000);
        }
        else if (cause == "output")
        {
            Cluster[3].Configure("client-output-buffer-limit", "pubsub 100kb 0 0");
        }

        Assert.That(Resume(cause == "foreign" ? $"1{position[8..]}" : position),
            Is.EqualTo(["OK", "[subscribe, c, 1]", Lost]));
    }

    [Test]
    public void OldMessages_NeedThePresentPermission()
    {
        SimulatedClient old = Link(Cluster[2], "ACL SETUSER app on nopass &other +@all");
        old.Send("SUBSCRIBE c");
        string position = LastPosition(Drain(old));
        Cluster.Leader.Call("PUBLISH c secret");

        List<string> frames = Resume(position, "AUTH app x");
        Assert.That(frames[1], Does.StartWith("-NOPERM"));
        Assert.That(frames.Where(IsMessage), Is.Empty);
    }

    [TestCase("app &c", false)]
    [TestCase("app >rotated", true)]
    [TestCase("other on nopass &c +@all", true)]
    public void OldMessages_AreLost_OnlyToAUserWhoHasGainedARight(string change, bool isKept)
    {
        SimulatedClient old = Link(Cluster[2], $"ACL SETUSER app on >x &{(isKept ? "c" : "other")} +@all");
        old.Send("SUBSCRIBE c");
        string position = LastPosition(Drain(old));
        Link(Cluster[1], "PUBLISH c before", $"ACL SETUSER {change}", "PUBLISH c after");
        SimulatedClient late = Link(Cluster[3], "AUTH app x");
        late.Send("RAFT.RESUME AGO 60000", "SUBSCRIBE c", "RAFT.RESUME");

        string[] all = ["[message, c, before]", "[message, c, after]"];
        Assert.That(Drain(late).Where(IsMessage), Is.EqualTo(isKept ? all : all[1..]));
        Assert.That(Resume(position, "AUTH app x").Where(frame => IsMessage(frame) || frame == Lost),
            Is.EqualTo(isKept ? all : [Lost]));
    }

    [Test]
    public void ALoginAfterTheSubscription_DoesNotLendItsPast()
    {
        Link(Cluster[2], "ACL SETUSER senior on nopass +@all");
        SimulatedClient link = Link(Cluster[3], "HELLO 3", "PUBLISH c secret",
            "ACL SETUSER junior on nopass &c +@all", "AUTH junior x");

        link.Send("RAFT.RESUME AGO 60000", "SUBSCRIBE c", "AUTH senior x", "RAFT.RESUME");
        Assert.That(Drain(link), Has.None.Contain("secret").And.ItemAt(2).EqualTo("OK"));
    }

    [Test]
    public void OnlyASubscriberBehindAProxy_MakesNodesKeepMessages()
    {
        Cluster[2].Connect().Call("SUBSCRIBE c");
        Publish();
        Cluster.Converge();
        Assert.That(Cluster.Nodes.Select(RingBytes), Is.All.Zero);

        Link(Cluster[2]).Send("SUBSCRIBE c");
        Cluster.RunFor(100);
        Cluster[3].Compact();
        Cluster[3].Restart();
        Publish();
        AssertAlike();
        Assert.That(Cluster.Nodes.Select(RingBytes), Is.All.Positive);

        Cluster[2].Crash();
        Cluster[1].Connect().Call("SUBSCRIBE c");
        Cluster.RunFor(5000);
        Publish();
        Cluster.RunFor(61_000);
        Publish();
        Assert.That(RingBytes(Cluster[1]), Is.Zero);

        static long RingBytes(SimulatedNode node) => node.Server.Host.ApplyLoop.Observers.Channels.Ring.Bytes;
    }

    [Test]
    public void ManyLongReplays_TakeTurns_AndOneThatIsNotReadDelaysThemBriefly()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = 96 << 20 });
        SimulatedClient old = Link(Cluster[1]);
        old.Send("SUBSCRIBE c");
        string position = LastPosition(Drain(old));
        Link(Cluster[1], [.. Enumerable.Repeat($"PUBLISH c {new string('m', 50_000)}", 20)]);
        SimulatedClient[] links = [.. Enumerable.Range(0, 12).Select(_ => Link(Cluster[1]))];
        foreach (SimulatedClient link in links)
        {
            link.PauseReading();
            link.Send($"RAFT.RESUME {position}", "SUBSCRIBE c", "RAFT.RESUME");
            Cluster.RunFor(50);
        }

        SimulatedClient quiet = Link(Cluster[1]);
        quiet.Send($"RAFT.RESUME {position}", "SUBSCRIBE other", "RAFT.RESUME");
        Assert.That(Drain(quiet)[^1], Is.EqualTo("OK"));
        Assert.That(Regex.Count(Cluster[1].Call("CLIENT LIST"), @" omem=\d{6}"), Is.InRange(4, 6));

        SimulatedClient[] readers = links[^6..];
        Array.ForEach(readers, link => link.PauseReading(false));
        Cluster.Leader.Call("PUBLISH c last");
        Cluster.RunFor(15_000);
        Assert.That(readers.Select(link => Drain(link).Count(IsMessage)), Is.All.EqualTo(21));
    }

    [Test]
    public void AboveMaxmemory_ResumedSubscriptionsShareABound()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = 48 << 20 });
        Link(Cluster[1], "SET k v", "CONFIG SET maxmemory 1");
        string subscribe = $"SUBSCRIBE {new string('c', 300_000)}";
        SimulatedClient first = Link(Cluster[1], "RAFT.RESUME AGO 0", subscribe);
        SimulatedClient second = Link(Cluster[1], "RAFT.RESUME AGO 0");

        Assert.That(second.Call(subscribe), Does.StartWith("-OOM"));
        first.Dispose();
        Cluster.RunFor(100);
        Assert.That(second.Call(subscribe), Does.StartWith("[subscribe"));
    }

    private static bool IsMessage(string frame) => frame.Contains("message, ", StringComparison.Ordinal);

    private static string LastPosition(List<string> frames) =>
        frames.FindLast(frame => frame.StartsWith("[at, ", StringComparison.Ordinal))!["[at, ".Length..^1];

    private void Publish() => Cluster.Leader.Connect().Pipeline(Publishing);

    private List<string> Resume(string position, params string[] first)
    {
        SimulatedClient next = Link(Cluster[3], first);
        next.Send($"RAFT.RESUME {position}", "SUBSCRIBE c", "RAFT.RESUME");
        return Drain(next);
    }

    private List<string> Drain(SimulatedClient link)
    {
        Cluster.RunFor(150);
        return [.. Enumerable.Range(0, link.Available).Select(_ => link.Read())];
    }
}
