using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// The state machine, and the result type, of a node that only takes part in leader election
/// (<see cref="RaftNode.StartAsync(RaftNodeOptions, CancellationToken)"/>). It ignores all entries.
/// </summary>
public sealed class NoState : IStateMachine<NoState>
{
    NoState IStateMachine<NoState>.Apply(in LogEntry entry) => this;

    void IStateMachine<NoState>.Save(Stream snapshot)
    {
        // The snapshot is empty.
    }

    void IStateMachine<NoState>.Restore(Stream snapshot)
    {
        // The snapshot is empty.
    }
}
