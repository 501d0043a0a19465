using Raft.Storage.Node;

namespace Raft.Storage.Testing;

/// <summary>Takes the digests (hashes of the state) and snapshots by which a test cluster compares states.</summary>
/// <remarks>
/// A "typed" state machine (INodeBound) is one whose state the library serializes. For a RaftStateMachine, the digests
/// include the following, where "own" is what the program's CaptureDigest writes:
/// <code>
/// digest                          serializer  state                      pending timers
/// Digest, DeployDigest            JSON        own, else public members   included
/// DeployDigest(coversAllFields)   JSON        private fields too (1)     left out
/// Digest                          custom      own, else no digest        included
/// DeployDigest, in both modes     custom      own, else no digest        without their commands (2)
/// </code>
/// (1) If the program was compiled for release 0.6.0 or later. (2) Restored commands keep the earlier build's encoding.
/// For any other state machine, DeployDigest equals Digest.
/// </remarks>
internal static class StateMachineInspection
{
    /// <summary>Returns a function that writes the bytes that Digest hashes; null if there is no digest.</summary>
    public static Action<Stream>? CaptureOwnOrPublicDigest<TResult>(this IStateMachine<TResult> machine) =>
        machine.CaptureDigest() ?? (machine as INodeBound<TResult>)?.CaptureTestDigest();

    public static UInt128? Digest<TResult>(this IStateMachine<TResult> machine) =>
        machine.CaptureOwnOrPublicDigest() is { } write ? StateMachineDigests<TResult>.Hash(write) : null;

    /// <summary>
    /// The digest for the deploy test, in which the new build must reach the same state by restoring an earlier build's
    /// snapshot as by replaying the log.
    /// </summary>
    public static UInt128? DeployDigest<TResult>(this IStateMachine<TResult> machine, bool coversAllFields = false) =>
        (machine as INodeBound<TResult>)?.CaptureDeployDigest(coversAllFields) is { } write
            ? StateMachineDigests<TResult>.Hash(write) : machine.Digest();

    /// <summary>
    /// Saves and restores a typed state now, and describes the "loss": data that the restored copy lacks or has
    /// changed. Null if there is none.
    /// </summary>
    public static string? FindLoss<TResult>(this IStateMachine<TResult> machine) =>
        DescribeLoss((machine as INodeBound<TResult>)?.FindSnapshotLoss());

    /// <summary>The loss found by the latest of the checks that a typed state machine runs by itself.</summary>
    public static string? LatestLoss<TResult>(this IStateMachine<TResult> machine) =>
        DescribeLoss((machine as INodeBound<TResult>)?.SnapshotLoss);

    private static string? DescribeLoss(string? loss) =>
        loss is null ? null : $"a snapshot would not restore the state: {loss.TrimEnd('.')}";

    public static byte[] SaveToArray<TResult>(this IStateMachine<TResult> machine)
    {
        using MemoryStream snapshot = new();
        Action<Stream> write = machine.Capture() ?? machine.Save;
        write(snapshot);
        return snapshot.ToArray();
    }
}
