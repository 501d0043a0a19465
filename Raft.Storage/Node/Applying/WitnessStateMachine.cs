using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>The no-op state machine of a witness, which receives entries without their payload.</summary>
internal sealed class WitnessStateMachine<TResult> : IStateMachine<TResult>
{
    /// <summary>Stands for the state in a witness's snapshot, so that no other node loads it as empty.</summary>
    private static ReadOnlySpan<byte> Marker => "RFWITNESS: no state"u8;

    /// <summary>Whether the state in a snapshot is a witness's. The stream stays at its start.</summary>
    public static bool HasSaved(Stream state)
    {
        if (state.Length != Marker.Length)
            return false;

        Span<byte> bytes = stackalloc byte[Marker.Length];
        state.ReadExactly(bytes);
        state.Position = 0;
        return bytes.SequenceEqual(Marker);
    }

    public TResult Apply(in LogEntry entry) => default!;

    public void Save(Stream snapshot) => snapshot.Write(Marker);

    public void Restore(Stream snapshot)
    {
        // There is no state.
    }
}
