using Raft.Storage.Node;

namespace Raft.Storage.Testing;

/// <summary>Takes the digests and snapshots by which a test cluster compares states.</summary>
internal static class StateMachineInspection
{
    /// <summary>Returns a function that writes the bytes that Digest hashes; null if there is no digest.</summary>
    public static Action<Stream>? CaptureOwnOrPublicDigest<TResult>(this IStateMachine<TResult> machine) =>
        machine.CaptureDigest() ?? (machine as INodeBound<TResult>)?.CaptureTestDigest();

    public static UInt128? Digest<TResult>(this IStateMachine<TResult> machine) =>
        machine.CaptureOwnOrPublicDigest() is { } write ? StateMachineDigests<TResult>.Hash(write) : null;

    /// <summary>
    /// The digest for the deploy test, in which the new build must reach the same state by restoring an earlier build's
    /// snapshot as by replaying the log. If the program has no digest of its own, the test compares a second time with
    /// coversAllFields, which adds private fields. They may be mere caches, so a difference in them is no failure.
    /// </summary>
    public static UInt128? DeployDigest<TResult>(this IStateMachine<TResult> machine, bool coversAllFields = false) =>
        (machine as INodeBound<TResult>)?.CaptureDeployDigest(coversAllFields) is { } write
            ? StateMachineDigests<TResult>.Hash(write) : machine.Digest();

    /// <summary>
    /// Saves and restores a typed state now, and describes the data that the restored copy lacks or has changed. Null
    /// if there is none.
    /// </summary>
    public static string? FindLoss<TResult>(this IStateMachine<TResult> machine) =>
        DescribeLoss((machine as INodeBound<TResult>)?.FindSnapshotLoss());

    /// <summary>The loss found by the latest of the checks that a typed state machine runs by itself.</summary>
    public static string? LatestLoss<TResult>(this IStateMachine<TResult> machine) =>
        DescribeLoss((machine as INodeBound<TResult>)?.SnapshotLoss);

    private static string? DescribeLoss(string? loss) =>
        loss is null ? null : $"a snapshot would not restore the state: {loss.TrimEnd('.')}";

    /// <summary>Gives an instance the initial state that it has on a node. Null unless it is new and typed.</summary>
    public static IStateProbe<TResult>? PrepareForReplay<TResult>(this IStateMachine<TResult> machine)
    {
        IStateProbe<TResult>? probe =
            machine is INodeBound<TResult> { IsUnused: true } typed ? typed.CreateProbe() : null;
        probe?.Prepare();
        return probe;
    }

    /// <summary>Sets the active version. As on a real node, the setter is not called for version 0.</summary>
    public static void SetVersion<TResult>(this IStateMachine<TResult> machine, int version)
    {
        if (version > 0)
            machine.ActiveVersion = version;
    }

    public static byte[] SaveToArray<TResult>(this IStateMachine<TResult> machine)
    {
        using MemoryStream snapshot = new();
        Action<Stream> write = machine.Capture() ?? machine.Save;
        write(snapshot);
        return snapshot.ToArray();
    }
}
