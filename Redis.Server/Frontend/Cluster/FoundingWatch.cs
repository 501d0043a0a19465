namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// The moment for which a node listens before it forms a cluster alone. A member that has lost its disk looks like a
/// new node, except that the other members keep calling it. Clients wait meanwhile. Thread-safe.
/// </summary>
/// <remarks>A later caller changes nothing, because a stray one must not stop a node that has served.</remarks>
internal sealed class FoundingWatch
{
    // Members call every raft.reconnect-interval, which is 100 ms by default.
    private static readonly TimeSpan Duration = TimeSpan.FromMilliseconds(500);

    private readonly Completion _ended = new();
    private volatile bool _hasSeenHandshake;
    private volatile string? _caller;

    /// <summary>Completes when clients may go on.</summary>
    public Task Ended => _ended.Task;

    /// <summary>Whether a connection must wait with its first input: any but a node's handshake does.</summary>
    public bool Holds(ReadOnlySpan<byte> input)
    {
        bool isHandshake = input.IndexOf("\r\nraft.peer\r\n"u8) >= 0;
        if (isHandshake)
            _hasSeenHandshake = true;

        return !input.IsEmpty && !isHandshake;
    }

    public void OnCalled(string address) => _caller ??= address;

    /// <summary>Returns the address of a member that has called, or null.</summary>
    public async Task<string?> ListenAsync()
    {
        await Platform.Delay(Duration).ConfigureAwait(false);

        // A process that has just started may be slow to check the first login.
        if (_hasSeenHandshake && _caller is null)
            await Platform.Delay(Duration).ConfigureAwait(false);

        return _caller;
    }

    public void End() => _ended.TrySetResult();
}
