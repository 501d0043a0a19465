namespace Raft.Storage.Driver;

/// <summary>
/// Paces the resending of proposals that this member has forwarded to the leader. Times are in monotonic milliseconds.
/// Used under the consensus lock.
/// </summary>
/// <remarks>
/// A resend is due after a "silence", in which no proposal is sent and none gets its outcome (is resolved). Resending
/// uses slow start: the window of bytes doubles each time all of it has been resolved. The reason is that the leader
/// may be merely slow. It then has the proposals already, and must not be sent the whole backlog at every retry.
/// </remarks>
internal sealed class ResendPolicy(int initialWindowBytes)
{
    private const int InitialSilenceLimit = 1000;
    private const int MaxWindowBytes = 1 << 30;

    private long _silentSince;
    private long _silenceLimit = InitialSilenceLimit;
    private bool _hasResolvedSinceTick;
    private long _windowBytes;
    private long _bytesLeftInWindow;

    /// <summary>The silence after which to resend. It doubles with each timeout.</summary>
    public TimeSpan SilenceLimit => TimeSpan.FromMilliseconds(_silenceLimit);

    public bool IsWindowUsedUp => _bytesLeftInWindow <= 0;

    public long SilenceAt(long now) => now - _silentSince;

    public void OnFrameSent(long now) => _silentSince = now;

    /// <summary>Ends the silence as of the next tick, which saves reading the clock for each proposal.</summary>
    public void OnResolved() => _hasResolvedSinceTick = true;

    public void OnTick(long now, bool hasProposals)
    {
        if (_hasResolvedSinceTick)
            _silentSince = now;

        if (_hasResolvedSinceTick || !hasProposals)
            _silenceLimit = InitialSilenceLimit;

        _hasResolvedSinceTick = false;
    }

    public void OnTimedOut(long now)
    {
        _silentSince = now;
        _silenceLimit *= 2;
    }

    public void OnResent(int bytes) => _bytesLeftInWindow -= bytes;

    public void ResetWindow() => OpenWindow(initialWindowBytes);

    public void DoubleWindow() => OpenWindow(Math.Min(2 * _windowBytes, MaxWindowBytes));

    private void OpenWindow(long bytes)
    {
        _windowBytes = bytes;
        _bytesLeftInWindow = bytes;
    }
}
