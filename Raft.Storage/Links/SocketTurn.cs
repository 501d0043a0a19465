namespace Raft.Storage;

/// <summary>
/// Limits how long one connection is served without a pause. One thread serves all connections, so one that always has
/// more to read must give way now and then.
/// </summary>
internal struct SocketTurn
{
    private const int Milliseconds = 5;

    // Receiving, copying and storing this many bytes takes a whole turn.
    private const int ManyBytes = 1024 * 1024;

    private long _began;

    /// <summary>
    /// Completes at once while the turn lasts. After it, completes on another thread, so that this one can serve
    /// others.
    /// </summary>
    /// <param name="bytes">What has been received and waits to be dealt with. The turn begins with the first: the time
    /// before it is nobody's, and who gave way for that would be overtaken.</param>
    public ValueTask GoOnAsync(int bytes) =>
        bytes == 0 ? ValueTask.CompletedTask : GoOnAsync(bytes, Platform.TickCount);

    /// <inheritdoc cref="GoOnAsync(int)"/>
    internal ValueTask GoOnAsync(int bytes, long now)
    {
        if (bytes < ManyBytes && (_began == 0 || now - _began < Milliseconds))
        {
            _began = _began == 0 ? now : _began;
            return ValueTask.CompletedTask;
        }

        _began = now;
        return YieldAsync();
    }

    /// <summary>Waits for the bytes asked for; if they are not there yet, a new turn begins with them.</summary>
    public ValueTask<int> Await(ValueTask<int> bytes)
    {
        _began = bytes.IsCompleted ? _began : 0;
        return bytes;
    }

    private static async ValueTask YieldAsync() => await Platform.Yield();
}
