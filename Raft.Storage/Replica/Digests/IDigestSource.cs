namespace Raft.Storage.LowLevel;

/// <summary>The digest of a member's state.</summary>
/// <param name="Version">Identifies the code that computed it. Only digests of equal versions are compared.</param>
/// <param name="Value">Is equal on all members that have applied the same entries.</param>
/// <param name="Cost">The time that was spent computing it, which determines the pause until the next one.</param>
internal readonly record struct ComputedDigest(long Version, UInt128 Value, TimeSpan Cost)
{
    /// <summary>Whether healthy members may differ in it, so that a difference is only reported. Not sent.</summary>
    public bool IsAdvisory { get; init; }
}

/// <summary>Computes digests of a state machine for <see cref="StateDigests"/>.</summary>
internal interface IDigestSource
{
    /// <summary>
    /// Whether all members compute their digests alike, which they may not while they replay the log of an older
    /// release. Read under the consensus lock.
    /// </summary>
    bool IsSupportedByAll { get; }

    /// <summary>
    /// The least time between two periodic comparisons; zero disables them. Read under the consensus lock.
    /// </summary>
    TimeSpan Interval { get; }

    /// <summary>
    /// Captures the current state and computes its digest. Called on the thread that applies entries. The computation
    /// may finish later, but must not see the effects of later entries. The digest must not depend on anything local to
    /// the node, nor on whether the state was loaded from a snapshot.
    /// </summary>
    /// <param name="done">
    /// Receives the digest, or null if there is none. Call it exactly once, on any thread, but not under the consensus
    /// lock.
    /// </param>
    void Compute(Action<ComputedDigest?> done);
}
