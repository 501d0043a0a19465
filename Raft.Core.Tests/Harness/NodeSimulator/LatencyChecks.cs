namespace Raft.Core.Tests.Harness;

/// <summary>
/// Checks latency. A healthy cluster must answer without waiting for a heartbeat, and must replace a crashed leader
/// without waiting for an election timeout. Late answers violate no safety rule, so only these checks find them.
/// </summary>
internal sealed class LatencyChecks(NodeWorld world)
{
    /// <summary>Milliseconds: half a heartbeat interval, and more than all network and disk delays together.</summary>
    private const int Prompt = 30;

    /// <summary>Twice the time needed to reconnect.</summary>
    private const int AfterABreak = 400;

    /// <summary>Less than the minimum election timeout.</summary>
    private const int AfterADeath = 100;

    public void Judge()
    {
        foreach (CheckedNode node in world.Nodes.Concat(world.Nodes))
        {
            Rule.Holds(AnswerTime([node], node.Clients.WriteShort) <= Prompt, $"n{node.Id} writes only with a heartbeat");
            foreach (CheckedNode reader in world.Nodes)
            {
                Rule.Holds(AnswerTime([reader], reader.Clients.Read) <= Prompt,
                    $"n{reader.Id} reads what n{node.Id} has written only with a heartbeat");
            }
        }

        foreach (CheckedNode node in world.Nodes.Where(_ => world.Settings.TimerDelay == TimeSpan.Zero))
        {
            AnswerTime([node], node.Clients.WriteShort);
            long written = node.Applied; // a timer of typed state may add an entry meanwhile
            world.RunFor(Prompt);
            Rule.Holds(world.Nodes.All(other => other.Applied >= written),
                $"what n{node.Id} has written is applied by others only with a heartbeat");
        }

        if (world.Nodes.Length == 1 || world.Nodes.FirstOrDefault(node => node.IsLeader) is not { } leader)
            return;

        CheckedNode[] others = [.. world.Nodes.Where(node => node != leader)];
        foreach (CheckedNode node in others)
        {
            double time = AnswerTime([node], () =>
            {
                node.Clients.WriteShort();
                world.Network.Reset(node.Id, leader.Id);
            });
            Rule.Holds(time <= AfterABreak, $"n{node.Id} answers only {time} ms after its connection to the leader broke");
            world.RunFor(AfterABreak);
        }

        leader = world.Nodes.First(node => node.IsLeader);
        others = [.. world.Nodes.Where(node => node != leader)];
        double took = AnswerTime(others, () =>
        {
            foreach (CheckedNode node in others)
            {
                node.Clients.WriteShort();
                node.Clients.Read();
            }

            leader.Crash(CrashKind.Killed);
        });
        Rule.Holds(took <= AfterADeath, $"the others answer only {took} ms after the death of their leader n{leader.Id}");
    }

    /// <summary>The milliseconds until the nodes have answered all calls.</summary>
    public double AnswerTime(CheckedNode[] nodes, Action ask)
    {
        TimeSpan began = world.Now;
        ask();
        Rule.Holds(nodes.All(node => node.Clients.Waiting > 0), $"n{nodes[0].Id} or another refuses its caller");
        world.RunUntil(() =>
        {
            Array.ForEach(nodes, node => Rule.Holds(
                node.Node.Member.CanFinishCalls, $"if n{node.Id} were stopping, it would give up calls that finish"));
            return nodes.All(node => node.Clients.Waiting == 0);
        });
        return (world.Now - began).TotalMilliseconds;
    }
}
