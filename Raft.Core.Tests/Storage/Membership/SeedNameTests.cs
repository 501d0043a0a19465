using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage.Membership;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>Bootstrapping from one DNS name, whatever it resolves to in the meantime.</summary>
[TestFixture]
internal sealed class SeedNameTests
{
    [Test]
    public void ExactlyOneNodeBootstraps_WhenEnoughArePresent()
    {
        Nodes nodes = new("abc");
        Assert.That(nodes.Round("a:ab", "b:ab"), Is.Empty, "two of three");
        Assert.That(nodes.Round("a:abc", "b:abc", "c:abc"), Is.Empty, "they have not heard what the others see");
        Assert.That(nodes.Round("a:abc", "b:abc", "c:abc"), Is.EqualTo("a"));
    }

    /// <summary>
    /// A container engine registers nodes one by one, and each node may see the updates at a different time.
    /// </summary>
    [Test]
    public void NodesWithDifferentViews_DoNotBootstrap()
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
    public void AnUnresponsiveOrDisagreeingNode_DelaysBootstrap()
    {
        SeedNamePolicy plan = Policy("a");
        BootstrapState own = new("a", BootstrapState.Waiting, "", plan.Seeds);
        string? With(SeedReply other) => plan.GetWaitReason([new("1", own, ""), other]);
        Assert.That(With(new("2", null, "refused")), Is.EqualTo("2 does not answer (refused)"));
        Assert.That(With(new("2", own with { Seeds = "x:1,y:1" }, "")),
            Is.EqualTo("2 has another Seeds, x:1,y:1"));
        Assert.That(With(new("2", own with { Phase = BootstrapState.Joining }, "")), Is.EqualTo("2 is joining"));
    }

    /// <summary>The nodes that answer at the A and AAAA records; "-" does not answer.</summary>
    [TestCase("abc", "---", true)]
    [TestCase("abc", "a--", true)]
    [TestCase("abc", "abc", true)]
    [TestCase("---", "abc", true)]
    [TestCase("abc--", "abc--", false)]
    [TestCase("abc-", "", false)]
    [TestCase("ab", "--c", false)]
    public void AnAddressFamilyThatIsNotUsed_IsNotWaitedFor(string v4, string v6, bool begins)
    {
        SeedNamePolicy plan = Policy("a");
        SeedReply Answer(char node, string address) => new(
            address, node == '-' ? null : new BootstrapState($"{node}", BootstrapState.Waiting, "", plan.Seeds), "");
        string? Round() => plan.GetWaitReason(
        [
            .. v4.Select((node, i) => Answer(node, $"10.0.0.{i}:1")),
            .. v6.Select((node, i) => Answer(node, $"[fd00::{i}]:1")),
        ]);
        Round();
        Assert.That(Round(), begins ? Is.Null : Is.Not.Null);
    }

    [Test]
    public void AMemberThatMoved_IsLookedForAtEveryAddressOfTheName()
    {
        ManualTime time = new();
        IReadOnlyList<string> behind = ["10.0.0.1:1", "10.0.0.2:1"];
        SeedAddresses addresses = new(
            ["all:1", "one:1"], name => Task.FromResult(name == "all:1" ? behind : ["10.0.0.9:1"]), time);
        Assert.That(addresses.Latest(), Is.EqualTo(new[] { "10.0.0.1:1", "10.0.0.2:1", "one:1" }));
        behind = ["10.0.0.3:1", "10.0.0.4:1"];
        Assert.That(addresses.Latest(), Does.Contain("10.0.0.1:1"), "not every attempt asks the resolver");
        time.Advance(TimeSpan.FromSeconds(1));
        Assert.That(addresses.Latest(), Is.EqualTo(new[] { "10.0.0.3:1", "10.0.0.4:1", "one:1" }));
    }

    [Test]
    public void AForeignCluster_IsReportedOnce_UntilItIsGone()
    {
        ManualTime time = new();
        ForeignClusters found = new(time, NullLogger.Instance);
        found.Add("x\r\nraft_role:leader", "a:1");
        found.Add("x", "a\r\nb:1");
        Assert.That(found.Warnings, Is.Empty, "such text would break INFO");
        found.Add("x", "a:1");
        time.Advance(TimeSpan.FromSeconds(20));
        found.Add("x", "b:1");
        time.Advance(TimeSpan.FromSeconds(20));
        Assert.That(found.Warnings, Has.Count.EqualTo(1));
        Assert.That(found.Warnings[0], Does.StartWith("The node at b:1 belongs to another cluster, x,"));
        time.Advance(TimeSpan.FromSeconds(20));
        Assert.That(found.Warnings, Is.Empty);
    }

    private static SeedNamePolicy Policy(string instance) =>
        new("tasks.server:6379", 3, instance, new SettingNames());

    /// <summary>Nodes named by letters, which also serve as their addresses.</summary>
    private sealed class Nodes(string letters)
    {
        private readonly Dictionary<char, SeedNamePolicy> _plans = letters.ToDictionary(letter => letter,
            letter => Policy($"{letter}"));

        /// <summary>
        /// Each node queries the nodes in its view, written as "a:abc". Returns the nodes that bootstrap.
        /// </summary>
        public string Round(params string[] views)
        {
            Dictionary<char, string> said = _plans.ToDictionary(plan => plan.Key, plan => plan.Value.Seeds);
            return string.Concat(views.Where(view => _plans[view[0]].GetWaitReason([.. view[2..].Select(letter =>
                new SeedReply($"{letter}", new BootstrapState($"{letter}", BootstrapState.Waiting, "",
                    said[letter]), ""))]) is null).Select(view => view[0]));
        }
    }
}
