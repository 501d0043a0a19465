using System.Net;
using System.Net.Sockets;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>The only name servers that simulated nodes reach. They know each machine, and one name of all.</summary>
internal sealed class SimulatedNameServers(SimulatedWorld world)
{
    public const string AllNodes = "nodes.test";

    /// <summary>The time until a lookup succeeds or fails. It is long if the first name server is dead.</summary>
    public TimeSpan Latency { get; set; }

    /// <summary>Whether all of them are dead.</summary>
    public bool AreDown { get; set; }

    public static string NameOf(int machine) => $"node{machine}.test";

    public Task<IPAddress[]> LookUpAsync(SimulatedProcess process, string name)
    {
        TaskCompletionSource<IPAddress[]> answer = new();
        world.Scheduler.After(Latency + world.RandomTime(world.Settings.NetworkLatency), process, () =>
        {
            IPAddress[] found = [.. world.Machines
                .Where(node => !node.IsRemoved && (name == AllNodes || name == node.Name))
                .Select(node => IPAddress.Parse(node.Host))];
            if (AreDown || found.Length == 0)
                answer.SetException(new SocketException((int)(AreDown ? SocketError.TryAgain : SocketError.NoData)));
            else
                answer.SetResult(found);
        });
        return answer.Task;
    }
}
