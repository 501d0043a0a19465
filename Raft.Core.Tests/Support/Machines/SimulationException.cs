namespace Raft.Core.Tests.Harness.Machines;

/// <summary>A simulated node broke a rule.</summary>
/// <param name="rule">A short name. Shrinking keeps a schedule only while the same rule is broken.</param>
/// <param name="detail">What was seen.</param>
/// <param name="cause">What the node threw, if anything.</param>
internal sealed class SimulationException(string rule, string detail, Exception? cause = null)
    : Exception($"{rule}: {detail}", cause)
{
    public string Rule => rule;
}
