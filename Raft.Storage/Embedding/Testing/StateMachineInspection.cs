using Raft.Storage.Node;

namespace Raft.Storage.Testing;

/// <summary>Takes the digests (hashes of the state) and snapshots by which a test cluster compares states.</summary>
internal static class StateMachineInspection
{
    /// <summary>
    /// The machine's own digest. A typed state machine (INodeBound), whose state the library serializes, falls back to
    /// a digest of its public members.
    /// </summary>
    public static Action<Stream>? CaptureOwnOrPublicDigest<TResult>(this IStateMachine<TResult> machine) =>
        machine.CaptureDigest() ?? (machine as INodeBound<TResult>)?.CaptureTestDigest();

    public static UInt128? Digest<TResult>(this IStateMachine<TResult> machine) =>
        machine.CaptureOwnOrPublicDigest() is { } write ? StateMachineDigests<TResult>.Hash(write) : null;

    /// <summary>
    /// The digest for comparing a state that was restored from another build with the replay. It equals Digest, with
    /// two exceptions for typed states. With JSON, coversAllFields digests the state without its timers, and with its
    /// private fields if the program was compiled for 0.6.0 or later. With a custom serializer, the commands of timers
    /// are left out, because restored ones keep the earlier build's encoding.
    /// </summary>
    public static UInt128? DeployDigest<TResult>(this IStateMachine<TResult> machine, bool coversAllFields = false) =>
        (machine as INodeBound<TResult>)?.CaptureDeployDigest(coversAllFields) is { } write
            ? StateMachineDigests<TResult>.Hash(write) : machine.Digest();

    /// <summary>Compares a typed state with its restored copy, which finds what a digest of its JSON cannot.</summary>
    public static string? FindLoss<TResult>(this IStateMachine<TResult> machine) =>
        DescribeLoss((machine as INodeBound<TResult>)?.FindSnapshotLoss());

    /// <summary>After some entries, a typed state machine tries out a snapshot. This is the latest result.</summary>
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
