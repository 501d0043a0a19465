namespace Raft.Core.Tests.Harness;

/// <summary>
/// A schedule verb: its argument count, which argument is an amount (the others are nodes), and its action.
/// </summary>
internal sealed record StepVerb(int Words, int Amount, Action<SimulatedCluster, string[]> Execute)
{
    public bool IsAmount(int word) => word == Amount;
}
