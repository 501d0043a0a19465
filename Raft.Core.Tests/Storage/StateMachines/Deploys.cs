using Raft.Storage;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>Gives a simulated node another build.</summary>
internal static class Deploys
{
    public const string Rewrites = "another state than the node had";

    /// <summary>Stops the node cleanly if it is up. Returns why the build does not start; null if it does.</summary>
    public static string? Deploy(
        SimulatedNodes<long> cluster, SimulatedRaftNode<long> node, Func<int, IStateMachine<long>> build)
    {
        if (node.IsUp)
            node.Stop();

        node.CreateStateMachine = build;
        node.MayFail = true;
        node.Start();
        cluster.RunUntil(() => node.Node.Member.Replica.IsStarted || node.Node.Completion.IsFaulted);
        return node.Node.Completion.Exception?.InnerException!.Message;
    }

    // The class of a state machine is a part of its build.
    public struct First;

    public struct Second;
}
