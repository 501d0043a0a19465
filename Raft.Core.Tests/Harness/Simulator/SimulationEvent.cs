namespace Raft.Core.Tests.Harness;

/// <summary>An event at a known simulated time: one step of the simulation.</summary>
internal abstract class SimulationEvent
{
    public abstract void Happen();
}
