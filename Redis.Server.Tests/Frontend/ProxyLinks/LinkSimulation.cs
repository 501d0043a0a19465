using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.ProxyLinks;

/// <summary>A cluster whose clients play the proxy. They leave node 2 for node 3, both followers.</summary>
/// <param name="options">Options for every node.</param>
internal abstract class LinkSimulation(string options = "") : FreshSimulation(options)
{
    protected static SimulatedClient Link(SimulatedNode node, params string[] commands)
    {
        SimulatedClient link = node.Connect();
        foreach (string command in commands.Prepend("RAFT.PROXY 2"))
            Assert.That(link.Call(command), Does.Not.StartWith("-"), command);

        return link;
    }

    /// <summary>The fence of commands whose words have no blanks.</summary>
    protected static string Fence(string token, params string[] commands) => FenceIn("none", token, commands);

    protected static string FenceIn(string group, string token, params string[] commands) =>
        $"RAFT.FENCE {token} {group} {string.Join(' ', commands.Select(one => $"{one.Split(' ').Length} {one}"))}";

    protected static string PositionOf(string watchReply)
    {
        Assert.That(watchReply, Does.StartWith("OK "));
        return watchReply["OK ".Length..];
    }
}
