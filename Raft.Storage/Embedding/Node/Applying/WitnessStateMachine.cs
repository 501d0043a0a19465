using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// The no-op state machine of a witness: a member that votes but stores no data, and receives entries without their
/// payload.
/// </summary>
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
