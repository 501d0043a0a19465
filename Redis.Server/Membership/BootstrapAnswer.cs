namespace Redis.Server;

/// <summary>What came back from one address of raft.bootstrap.</summary>
/// <param name="Address">Who was asked.</param>
/// <param name="State">Null if there was no answer.</param>
/// <param name="Failure">Why not.</param>
internal sealed record BootstrapAnswer(string Address, BootstrapState? State, string Failure)
{
    /// <summary>Why the node there cannot be one of a new cluster now; null if it can.</summary>
    public string? Obstacle =>
        State is null ? $"{Address} does not answer ({Failure})"
        : State.Phase == BootstrapState.Manual
            ? $"{Address} does not take part: it has no raft.bootstrap, or was removed from a cluster"
        : State.Phase != BootstrapState.Waiting ? $"{Address} is {State.Phase}"
        : null;
}
