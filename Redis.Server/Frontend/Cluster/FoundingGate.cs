namespace Redis.Server.Frontend.Cluster;

/// <summary>Makes clients wait while a node finds out whether it may form a cluster alone. Thread-safe.</summary>
internal sealed class FoundingGate(ClusterMembership membership)
{
    private readonly Completion _ended = new();

    /// <summary>Completes when clients may go on.</summary>
    public Task Ended => _ended.Task;

    /// <summary>Whether a connection must wait with its first input: any but a node's handshake does.</summary>
    public bool Holds(ReadOnlySpan<byte> input)
    {
        bool isHandshake = input.IndexOf("\r\nraft.peer\r\n"u8) >= 0;
        if (isHandshake)
            membership.OnHandshakeBegun();

        return !input.IsEmpty && !isHandshake;
    }

    public void End() => _ended.TrySetResult();
}
