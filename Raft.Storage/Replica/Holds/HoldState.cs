namespace Raft.Storage.Holds;

/// <summary>
/// A member's progress in getting past a committed entry that crashes or hangs it (<see cref="EntryHolds"/>). The
/// operator can let it retry, have it load the leader's snapshot, or make all members skip the command.
/// </summary>
/// <remarks>
/// A request to skip, and the <see cref="Promise"/> not to apply that entry meanwhile, may be pending in any state.
/// </remarks>
internal enum HoldState
{
    Applying,

    /// <summary>It votes and replicates, but applies only the entries before the troublesome one.</summary>
    Held,

    /// <summary>It is held, and asks the leader for a snapshot that includes the entry.</summary>
    AwaitingSnapshot,

    /// <summary>Its state includes a command that the others skip, so a snapshot must replace it.</summary>
    MustReload,

    /// <summary>A skipped command may have changed the state in part, which only a restart undoes.</summary>
    AwaitingRestart,
}
