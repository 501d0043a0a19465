using System.Buffers.Binary;
using Raft.Storage.Serialization;

namespace Raft.Storage.Node;

internal enum ReplayVerdict
{
    Equal,
    Differs,

    /// <summary>The states could not be compared in full.</summary>
    Undecided,
}

/// <summary>Saves and compares the states of one state machine for a <see cref="DeployCheck{TResult}"/>.</summary>
internal interface IReplayJudge
{
    /// <summary>Whether a later build could compare the current state.</summary>
    bool CanSummarize { get; }

    /// <summary>The member in which the latest comparison has found a difference; null if that is unknown.</summary>
    string? DifferingMember => null;

    /// <summary>A short description of the current state, by which a later build recognizes an equal one.</summary>
    byte[] Summarize();

    /// <summary>Writes the current state, for a later build whose own summary differs.</summary>
    void Save(Stream destination);

    /// <summary>Compares what another build has saved with the current state, which keeps its data.</summary>
    ReplayVerdict Compare(StoppedState stopped);
}

/// <summary>Compares the states of a state machine of bytes by its own digest.</summary>
internal sealed class DigestReplayJudge<TResult>(IStateMachine<TResult> machine) : IReplayJudge
{
    /// <summary>Whether a comparison has failed to put the replayed state back.</summary>
    public bool HasLostState { get; private set; }

    public bool CanSummarize => machine.CaptureDigest() is not null;

    public byte[] Summarize() => Digest() ?? [];

    public void Save(Stream destination) => (machine.Capture() ?? machine.Save)(destination);

    public ReplayVerdict Compare(StoppedState stopped)
    {
        if (Digest() is not { } expected)
            return ReplayVerdict.Undecided;
        if (expected.AsSpan().SequenceEqual(stopped.Summary))
            return ReplayVerdict.Equal;

        // The digest may have changed with the build, so this build computes both.
        using Stream? saved = stopped.OpenState();
        if (saved is null)
            return ReplayVerdict.Undecided;

        using ChunkStream replayed = new();
        Save(replayed);
        if (replayed.Length == 0)
            return ReplayVerdict.Undecided; // a program without snapshots may have left Save empty

        HasLostState = true;
        try
        {
            machine.Restore(saved);
            return HasDigest(expected) ? ReplayVerdict.Equal : ReplayVerdict.Differs;
        }
        finally
        {
            replayed.Position = 0;
            machine.Restore(replayed);
            HasLostState = !HasDigest(expected);
        }
    }

    private bool HasDigest(byte[] expected) => expected.AsSpan().SequenceEqual(Digest());

    private byte[]? Digest()
    {
        if (machine.CaptureDigest() is not { } write)
            return null;

        byte[] bytes = new byte[16];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, StateMachineDigests<TResult>.Hash(write));
        return bytes;
    }
}
