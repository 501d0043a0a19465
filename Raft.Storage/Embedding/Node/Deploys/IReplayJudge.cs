namespace Raft.Storage.Node;

internal enum ReplayVerdict
{
    Equal,
    Differs,

    /// <summary>The states may differ, but only in what need not be acknowledged data.</summary>
    Undecided,
}

/// <summary>Saves and compares the states of one state machine for a <see cref="DeployCheck{TResult}"/>.</summary>
internal interface IReplayJudge
{
    /// <summary>Writes the current state; false if no later build could compare it.</summary>
    bool TrySave(Stream destination);

    /// <summary>Compares what another build has saved with the current state, which keeps its data.</summary>
    ReplayVerdict Compare(Stream saved);
}

/// <summary>Compares the states of a state machine of bytes by its own digest.</summary>
internal sealed class DigestReplayJudge<TResult>(IStateMachine<TResult> machine) : IReplayJudge
{
    /// <summary>Whether a comparison has failed to put the replayed state back.</summary>
    public bool HasLostState { get; private set; }

    public bool TrySave(Stream destination)
    {
        if (machine.CaptureDigest() is null)
            return false;

        (machine.Capture() ?? machine.Save)(destination);
        return destination.Length > 0; // a program without snapshots may have left Save empty
    }

    // The digest may have changed with the build, so this build computes both.
    public ReplayVerdict Compare(Stream saved)
    {
        using MemoryStream replayed = new();
        if (!TrySave(replayed) || Digest() is not { } expected)
            return ReplayVerdict.Undecided;

        HasLostState = true;
        try
        {
            machine.Restore(saved);
            return Digest() == expected ? ReplayVerdict.Equal : ReplayVerdict.Differs;
        }
        finally
        {
            replayed.Position = 0;
            machine.Restore(replayed);
            HasLostState = Digest() != expected;
        }
    }

    private UInt128? Digest() => machine.CaptureDigest() is { } write ? StateMachineDigests<TResult>.Hash(write) : null;
}
