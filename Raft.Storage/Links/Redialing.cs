using Microsoft.Extensions.Logging;

namespace Raft.Storage;

/// <summary>
/// Keeps a connection to another node: dials until there is one, and dials again when that has ended, until the other
/// side says that this node is no member any more.
/// </summary>
internal sealed class Redialing(int nodeId, ILogger logger)
{
    private readonly HashSet<string> _said = [];
    private volatile string _address = "";

    /// <summary>Where the node is, or is looked for at the moment. Any thread.</summary>
    public string Address
    {
        get => _address;
        set => _address = value;
    }

    /// <param name="hold">Makes a connection, and ends or fails when that does.</param>
    /// <param name="rest">How long to wait then.</param>
    /// <param name="removed">This node is no member any more.</param>
    /// <param name="stop">Ends it all.</param>
    public async Task RunAsync(Func<Task> hold, Func<TimeSpan> rest, Action removed, CancellationToken stop)
    {
        // Who starts this may hold locks, or be a program's only thread.
        await Platform.Yield();
        while (!stop.IsCancellationRequested)
        {
            try
            {
                await hold().ConfigureAwait(false);
            }
            catch (RemovedException)
            {
                removed();
                return;
            }
            catch (Exception exception)
            {
                // Whatever it was: a node that is not dialled any more would be lost to this one.
                if (!stop.IsCancellationRequested)
                    Note(exception);
            }

            await Platform.Delay(rest(), stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>There is a connection: why there was none may be said again.</summary>
    public void Succeeded() => _said.Clear();

    private void Note(Exception exception)
    {
        string reason = LinkFailures.ReasonOf(exception);
        if (_said.Add($"{Address} {reason}")) // one line a reason, not one an attempt
            logger.LogWarning("No connection to node {NodeId} at {Address}: {Reason}", nodeId, Address, reason);
    }
}
