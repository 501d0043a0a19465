using Microsoft.Extensions.Logging;

namespace Raft.Storage.Links;

/// <summary>
/// Reconnects to a peer whenever the connection fails or ends. The loop ends when it is cancelled, or when this node
/// has been removed from the cluster.
/// </summary>
internal sealed class ReconnectLoop(int nodeId, ILogger logger)
{
    private readonly LoggedMessages _loggedFailures = new();
    private volatile string _address = "";
    private volatile string _lastFailure = "";

    /// <summary>Why the latest attempt failed; empty after a successful one. Thread-safe.</summary>
    public string LastFailure => _lastFailure;

    /// <summary>The address of the current connection or attempt. Thread-safe.</summary>
    public string Address
    {
        get => _address;
        set => _address = value;
    }

    /// <summary>
    /// Whether the current attempt only searches for the peer, at an address where it is not expected. Such a failure
    /// says nothing about the peer, and is not reported.
    /// </summary>
    public bool IsSearching { get; set; }

    /// <param name="runConnection">Connects, and completes when that connection has ended.</param>
    /// <param name="delay">The delay before the next attempt.</param>
    /// <param name="onRemoved">Called if the peer reports that this node has been removed.</param>
    /// <param name="stop">Ends the loop.</param>
    public async Task RunAsync(Func<Task> runConnection, Func<TimeSpan> delay, Action onRemoved, CancellationToken stop)
    {
        await Platform.Yield(); // the caller may hold a lock
        while (!stop.IsCancellationRequested)
        {
            try
            {
                await runConnection().ConfigureAwait(false);
            }
            catch (NodeRemovedException)
            {
                onRemoved();
                return;
            }
            catch (Exception exception)
            {
                // Retry after any exception: if the loop ended, this peer would stay unreachable until a restart.
                if (!stop.IsCancellationRequested && !IsSearching)
                    LogOnce(exception);
            }

            await Platform.Delay(delay(), stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Each failure reason is logged once per outage. A successful connection ends the outage.</summary>
    public void OnConnected()
    {
        IsSearching = false;
        _lastFailure = "";
        _loggedFailures.Clear();
    }

    private void LogOnce(Exception exception)
    {
        string reason = LinkFailures.ReasonOf(exception);
        _lastFailure = reason;
        if (_loggedFailures.Add($"{Address} {reason}"))
            logger.LogWarning("No connection to node {NodeId} at {Address}: {Reason}", nodeId, Address, reason);
    }
}
