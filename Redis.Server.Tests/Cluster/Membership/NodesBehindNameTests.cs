using NUnit.Framework;
using Redis.Server.Configuration;
using Redis.Server.Member;

namespace Redis.Server.Tests.Cluster;

/// <summary>raft.bootstrap NAME:PORT/N: who begins the cluster, whatever the name leads to meanwhile.</summary>
[TestFixture]
internal sealed class NodesBehindNameTests
{
    private static readonly BootstrapName Name = BootstrapName.Parse("tasks.server:6379/3")!;

    [Test]
    public void ANameAndANumber_AreOneWord()
    {
        Assert.That((Name.Host, Name.Port, Name.Count, $"{Name}"),
            Is.EqualTo(("tasks.server", 6379, 3, "tasks.server:6379/3")));
        foreach (string other in (string[])["tasks.server:6379", "tasks.server/3", "a:1/0", "a:1/", "a:1/2/3", "a:1/x"])
            Assert.That(BootstrapName.Parse(other), Is.Null, other);
        ServerOptions options = new();
        Assert.That(options.Table.Find("raft.bootstrap")!.Load(["a:1/3,b:1"]), Does.Contain("'a:1/3'"));
    }

    [Test]
    public void JustOneOfThemBegins_WhenEnoughAreThere()
    {
        Nodes nodes = new("abc");
        Assert.That(nodes.Round("a:ab", "b:ab"), Is.Empty, "two of three");
        Assert.That(nodes.Round("a:abc", "b:abc", "c:abc"), Is.Empty, "they have not heard what the others see");
        Assert.That(nodes.Round("a:abc", "b:abc", "c:abc"), Is.EqualTo("a"));
    }

    /// <summary>An engine enters nodes one after the other, and each of them may be told at another time.</summary>
    [Test]
    public void WhoSeeOthers_BeginNothing()
    {
        Nodes nodes = new("abcd");
        string[] views = ["a:abc", "b:bcd", "c:abc", "d:bcd"];
        for (int i = 0; i < 5; i++)
            Assert.That(nodes.Round(views), Is.Empty);
        string[] all = ["a:abcd", "b:abcd", "c:abcd", "d:abcd"];
        nodes.Round(all);
        Assert.That(nodes.Round(all), Is.EqualTo("a"));
    }

    [Test]
    public void WhoeverIsSilentOrOfAnotherMind_IsWaitedFor()
    {
        NodesBehindName plan = new(Name, "a", _ => Task.FromResult<IReadOnlyList<string>>([]));
        BootstrapState own = new("a", BootstrapState.Waiting, "", plan.Text);
        string? With(BootstrapAnswer other) => plan.Obstacle([new("1", own, ""), other]);
        Assert.That(With(new("2", null, "refused")), Is.EqualTo("2 does not answer (refused)"));
        Assert.That(With(new("2", own with { Addresses = "x:1,y:1" }, "")),
            Is.EqualTo("2 has another raft.bootstrap, x:1,y:1"));
        Assert.That(With(new("2", own with { Phase = BootstrapState.Joining }, "")), Is.EqualTo("2 is joining"));
    }

    /// <summary>Nodes by letters, which are their addresses, too.</summary>
    private sealed class Nodes(string letters)
    {
        private readonly Dictionary<char, NodesBehindName> _plans = letters.ToDictionary(letter => letter,
            letter => new NodesBehindName(Name, $"{letter}", _ => Task.FromResult<IReadOnlyList<string>>([])));

        /// <summary>Each asks whom it sees, as in "a:abc"; who then begins a cluster.</summary>
        public string Round(params string[] views)
        {
            Dictionary<char, string> said = _plans.ToDictionary(plan => plan.Key, plan => plan.Value.Text);
            return string.Concat(views.Where(view => _plans[view[0]].Obstacle([.. view[2..].Select(letter =>
                new BootstrapAnswer($"{letter}", new BootstrapState($"{letter}", BootstrapState.Waiting, "",
                    said[letter]), ""))]) is null).Select(view => view[0]));
        }
    }
}
