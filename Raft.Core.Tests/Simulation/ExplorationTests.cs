using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// Follower commit is safe in every order of a few events (<see cref="ClusterExplorer"/>). An event is a verb, its node
/// and possibly another node: <c>write 1 2</c> is a write that node 2 has forwarded to node 1.
/// </summary>
public sealed class ExplorationTests
{
    [TestCase(1, "write 1 2, read 1")]
    [TestCase(1, "write 1 2, read 3")]
    [TestCase(0, "write 1 2, read 3, cut 1, cut 2")]
    [TestCase(0, "write 1 2, read 1, remove 1 2")]
    [TestCase(0, "write 1 2, read 1, campaign 3", Category = "Long")]
    public void EveryOrder_KeepsCommitsDurableAndReadsLinearizable(int networkFaults, string events) =>
        Explore(networkFaults, events);

    [TestCase(0, "write 1 2, write 1 3, read 1, read 2")]
    [TestCase(0, "pipeline 1 2, write 1 2, write 1 2, read 3")]
    [TestCase(2, "write 1 2, read 1, read 3")]
    [TestCase(0, "write 1 2, read 3, campaign 3, cut 1")]
    [TestCase(0, "write 1 2, read 1, transfer 1 3")]
    [TestCase(0, "write 1 2, read 3, remove 1 1")]
    [TestCase(0, "write 1 2, read 2, campaign 2")]
    [Category("Long")]
    [Category("Nightly")]
    public void EveryOrderOfMoreEvents_KeepsCommitsDurableAndReadsLinearizable(int networkFaults, string events) =>
        Explore(networkFaults, events);

    private static void Explore(int networkFaults, string events)
    {
        ClusterExplorer explorer = new(networkFaults, [.. events.Split(", ").Select(Parse)]);

        explorer.Run();

        TestContext.Out.WriteLine($"{explorer.States} states");
        Assert.That(explorer.FollowerCommits, Is.Positive);
        Assert.That(explorer.Reads, Is.Positive);
    }

    private static ServerInput Parse(string text) => text.Split(' ') switch
    {
        ["write", [char node], [char from]] => ServerInput.Write(node - '0', from - '0'),
        ["read", [char node]] => ServerInput.Read(node - '0'),
        ["campaign", [char node]] => ServerInput.Campaign(node - '0'),
        ["cut", [char node]] => ServerInput.PowerCut(node - '0'),
        ["transfer", [char node], [char to]] => ServerInput.Transfer(node - '0', to - '0'),
        ["remove", [char node], [char member]] => ServerInput.Remove(node - '0', member - '0'),
        ["pipeline", [char node], [char to]] => ServerInput.Pipeline(node - '0', to - '0'),
        _ => throw new FormatException($"Not an event: {text}"),
    };
}
