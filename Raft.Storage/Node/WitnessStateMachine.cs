using Raft.Core;

namespace Raft.Storage;

/// <summary>Replaces the program's state machine on a witness, whose entries have no payload.</summary>
internal sealed class WitnessStateMachine<TResult> : IStateMachine<TResult>
{
    public TResult Apply(in LogEntry entry) => default!;

    public void Save(Stream snapshot)
    {
        // A witness's snapshot holds only Raft's metadata.
    }

    public void Restore(Stream snapshot)
    {
        // There is no state.
    }
}
