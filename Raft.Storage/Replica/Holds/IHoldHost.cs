using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// What <see cref="EntryHolds"/> needs from a program to recover from a committed entry that crashes or hangs it. The
/// methods are called under the consensus lock. The program's apply loop must call <see cref="ApplyLoop.BeginCommand"/>
/// for each command.
/// </summary>
internal interface IHoldHost
{
    /// <summary>
    /// The first byte of the entries that record a skip. No other payload may begin with it, and the state machine
    /// must ignore them.
    /// </summary>
    byte SkipEntryKind { get; }

    /// <summary>
    /// A hash of the program's build and memory size. A held member tries the entry once more when this has changed,
    /// because a fix or more memory may let it succeed.
    /// </summary>
    long Environment { get; }

    /// <summary>
    /// Whether a tool replays the files without a cluster. Nothing is held then, and every skip that is in the log or
    /// was requested with <see cref="EntryHolds.RequestSkip"/> takes effect.
    /// </summary>
    bool IsOffline { get; }

    /// <summary>Whether another member runs a release that can skip entries.</summary>
    bool IsSupportedBy(int member);

    /// <summary>
    /// Previews a committed entry that the apply loop has not reached. A running command may be waiting for this entry,
    /// as a long script waits for the leader's decision to continue. Do not apply the entry here.
    /// </summary>
    void OnLookAhead(in LogEntry entry);

    /// <summary><see cref="EntryHolds.Held"/> or <see cref="EntryHolds.Slow"/> has changed.</summary>
    void OnChanged();

    /// <summary>
    /// The command that is being applied was skipped. Only a restart undoes what it has changed, and nothing more is
    /// applied until then.
    /// </summary>
    void OnRunningCommandSkipped(EntryPart skipped);
}

/// <summary>How a request to skip an entry has ended. The values are part of the wire format.</summary>
internal enum SkipOutcome
{
    /// <summary>No leader has decided in time. The entry may still be skipped.</summary>
    Unknown = 0,

    /// <summary>The skip is committed.</summary>
    Skipped = 1,

    /// <summary>A member's state includes the entry.</summary>
    Applied = 2,

    /// <summary>A member applied the entry before its last restart, and may have answered its client.</summary>
    AppliedBeforeRestart = 3,

    /// <summary>A member does not answer, and may have applied the entry.</summary>
    MemberUnreachable = 4,

    /// <summary>A member runs a release that cannot skip entries.</summary>
    MemberTooOld = 5,

    /// <summary>No member is held at the entry or is applying it.</summary>
    NotStuck = 6,
}
