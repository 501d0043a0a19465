using Microsoft.Extensions.Hosting;

namespace Raft.Storage;

/// <summary>
/// A hosted service that works only while its node is the leader. Implement <see cref="LeadAsync"/>, and register the
/// class with <c>AddHostedService</c> on every node.
/// </summary>
/// <typeparam name="TResult">The node's result type; <see cref="NoState"/> for leader election alone.</typeparam>
/// <param name="node">The node whose leadership starts and stops the work.</param>
public abstract class RaftLeaderService<TResult>(IRaftNode<TResult> node) : BackgroundService
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>The node that was passed to the constructor.</summary>
    protected IRaftNode<TResult> LocalNode => node;

    /// <summary>
    /// Does the leader's work. It is called each time this node becomes the leader, after the node has applied all
    /// entries of earlier leaders, and never concurrently. It is called again after a
    /// <see cref="RaftUnavailableException"/> or <see cref="RaftOutcomeUnknownException"/>. Any other exception fails
    /// the service, which by default stops the host.
    /// </summary>
    /// <param name="term">
    /// The Raft term, which is greater than that of every earlier leader. A partitioned leader notices late that it was
    /// replaced, so pass the term to other systems as a fencing token.
    /// </param>
    /// <param name="cancellationToken">
    /// Cancelled when the leadership ends or the host stops, and before a planned transfer. The transfer waits up to
    /// half of <see cref="RaftNodeOptions.Timeout"/> for this method to return. If the transfer fails, the method is
    /// called again with the same term.
    /// </param>
    protected abstract Task LeadAsync(long term, CancellationToken cancellationToken);

    /// <inheritdoc/>
    protected sealed override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (await NextLeadershipAsync(stoppingToken).ConfigureAwait(false) is { } leadership)
        {
            using CancellationTokenSource ended =
                CancellationTokenSource.CreateLinkedTokenSource(leadership.Ended, stoppingToken);
            try
            {
                // A linearizable read returns only after the entries of earlier terms are applied here.
                await node.ReadAsync(static () => true, ended.Token).ConfigureAwait(false);

                // leadership.Work registers the work with the node. Before a planned transfer, the node then cancels
                // "ended" and waits a limited time for the work to return. Work is null if the node is a test double.
                Task work = leadership.Work?.RunAsync(WorkAsync, ended) ?? WorkAsync();
                await work.ConfigureAwait(false);

                // The work is done. Wait for this leadership to end, so that the work is not repeated.
                await Platform.Delay(Timeout.InfiniteTimeSpan, ended.Token).ConfigureAwait(false);
            }
            catch (Exception exception) when (
                (exception is OperationCanceledException or ObjectDisposedException) && HasEnded())
            {
                // The leadership has ended or is about to, or the host is stopping.
            }
            catch (Exception exception) when (exception is RaftUnavailableException or RaftOutcomeUnknownException)
            {
                await Platform.Delay(RetryPause, ended.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            // Cancellation reaches the linked source "ended" only a moment after the original token. The two functions
            // below therefore check leadership.Ended directly as well.
            bool HasEnded() => leadership.Ended.IsCancellationRequested || stoppingToken.IsCancellationRequested
                || ended.IsCancellationRequested;

            Task WorkAsync()
            {
                leadership.Ended.ThrowIfCancellationRequested();
                ended.Token.ThrowIfCancellationRequested();
                return LeadAsync(leadership.Term, ended.Token);
            }
        }
    }

    /// <summary>
    /// Waits until the node leads. Returns null once the host or the node stops. A failure of the node is not rethrown,
    /// because the node reports it itself.
    /// </summary>
    private async Task<RaftLeadership?> NextLeadershipAsync(CancellationToken stopping)
    {
        try
        {
            stopping.ThrowIfCancellationRequested();
            return await node.LeadAsync(stopping).ConfigureAwait(false);
        }
        catch (Exception exception) when (
            exception is OperationCanceledException or RaftUnavailableException or ObjectDisposedException)
        {
            return null;
        }
    }
}
