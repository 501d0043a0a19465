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
        foreach (SimulatedProcess node in world.Nodes.Concat(world.Nodes))
        {
            Rule.Holds(AnswerTime([node], node.Clients.WriteShort) <= Prompt, $"n{node.Id} writes only with a heartbeat");
            foreach (SimulatedProcess reader in world.Nodes)
            {
                Rule.Holds(AnswerTime([reader], reader.Clients.Read) <= Prompt,
                    $"n{reader.Id} reads what n{node.Id} has written only with a heartbeat");
            }
        }

        foreach (SimulatedProcess node in world.Nodes.Where(_ => world.Settings.TimerDelay == 0))
        {
            AnswerTime([node], node.Clients.WriteShort);
            long written = node.Applied; // a timer of typed state may add an entry meanwhile
            world.Run(Prompt);
            Rule.Holds(world.Nodes.All(other => other.Applied >= written),
                $"what n{node.Id} has written is applied by others only with a heartbeat");
        }

        if (world.Nodes.Length == 1 || world.Nodes.FirstOrDefault(node => node.Leads) is not { } leader)
            return;

        SimulatedProcess[] others = [.. world.Nodes.Where(node => node != leader)];
        foreach (SimulatedProcess node in others)
        {
            long time = AnswerTime([node], () =>
            {
                node.Clients.WriteShort();
                node.Links!.Break(leader.Id);
            });
            Rule.Holds(time <= AfterABreak, $"n{node.Id} answers only {time} ms after its connection to the leader broke");
            world.Run(AfterABreak);
        }

        leader = world.Nodes.First(node => node.Leads);
        others = [.. world.Nodes.Where(node => node != leader)];
        long took = AnswerTime(others, () =>
        {
            foreach (SimulatedProcess node in others)
            {
                node.Clients.WriteShort();
                node.Clients.Read();
            }

            leader.Crash(CrashKind.Killed);
        });
        Rule.Holds(took <= AfterADeath, $"the others answer only {took} ms after the death of their leader n{leader.Id}");
    }

    public long AnswerTime(SimulatedProcess[] nodes, Action ask)
    {
        long began = world.Now;
        ask();
        Rule.Holds(nodes.All(node => node.Clients.Waiting > 0), $"n{nodes[0].Id} or another refuses its caller");
        while (nodes.Any(node => node.Clients.Waiting > 0))
        {
            world.Run(1);
            foreach (SimulatedProcess node in nodes)
            {
                node.Clients.CollectResults();
                Rule.Holds(node.CanFinishCalls, $"if n{node.Id} were stopping, it would give up calls that finish");
            }
        }

        return world.Now - began;
    }
}
