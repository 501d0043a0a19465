namespace Raft.Core.Tests.Harness;

/// <summary>Receives the events of a simulation.</summary>
internal interface ITrace
{
    void Begin(SimulatedCluster cluster);

    void Sent(Envelope envelope);

    void Delivered(Envelope envelope);

    void Note(int node, string what);
}
