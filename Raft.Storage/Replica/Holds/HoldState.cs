namespace Raft.Storage.Holds;

/// <summary>Where a member stands with an entry that it cannot apply (<see cref="EntryHolds"/>).</summary>
/// <remarks>
/// <code>
/// from                   event                                                to
/// Applying               it starts after two deaths, or with a skip request   Held
/// Held                   the operator asks for the leader's snapshot          AwaitingSnapshot
/// Held, AwaitingSnapshot a retry, a skip, or a snapshot that has the entry    Applying
/// not AwaitingRestart    a command that it has applied is skipped             MustReload
/// MustReload             the reload has been requested                        Applying or Held
/// any                    the running command is skipped                       AwaitingRestart
/// </code>
/// A <see cref="Promise"/> and a request to skip may be pending in any state.
/// </remarks>
internal enum HoldState
{
    Applying,
    Held,
    AwaitingSnapshot,
    MustReload,
    AwaitingRestart,
}
