using Microsoft.Extensions.Hosting;

namespace Raft.Storage.Hosting;

/// <summary>Starts and stops a Raft node with the .NET generic host, and stops the host if the node fails.</summary>
/// <remarks>
/// Hosted services start in the order of registration and stop in reverse, and any of them may use the node. The node
/// therefore opens on demand: when another service first calls it, or at the latest in this service's StartAsync. It
/// stops only after all services have stopped. The node is not simply opened first, because a service that was
/// registered earlier may prepare the data directory, for example from a backup.
/// </remarks>
/// <param name="host">Used to stop the host.</param>
internal sealed class HostedNode<TResult>(IHostApplicationLifetime host) : IHostedLifecycleService, IAsyncDisposable
{
    private readonly TaskCompletionSource _startRequested = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Task? _opening;
    private bool _hostCallsLifecycle;
    private RaftNode<TResult>? _node;
    private bool _stopsHostOnFailure;

    public RaftNode<TResult> Create(RaftNodeOptions options, IStateMachine<TResult> stateMachine, bool stopsHost)
    {
        _stopsHostOnFailure = stopsHost;
        _node = new RaftNode<TResult>(options, stateMachine);
        return _node;
    }

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _hostCallsLifecycle = true;
        _opening ??= OpenAsync();
        return Task.CompletedTask;
    }

    public Task StartAsync(CancellationToken cancellationToken)
    {
        _startRequested.TrySetResult();
        _opening ??= OpenAsync();
        return _opening.WaitAsync(cancellationToken);
    }

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>
    /// Normally does nothing, because the node stops in <see cref="StoppedAsync"/>. A host without support for
    /// <see cref="IHostedLifecycleService"/> never calls that method, so in that case the node stops here.
    /// </summary>
    public Task StopAsync(CancellationToken cancellationToken) =>
        _hostCallsLifecycle ? Task.CompletedTask : StoppedAsync(cancellationToken);

    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        if (_node is null)
            return;

        await HandOverAsync(_node, cancellationToken).ConfigureAwait(false);
        await _node.StopAsync(cancellationToken).ConfigureAwait(false);
        if (_stopsHostOnFailure && _opening is { IsCompletedSuccessfully: true })
            await _node.Completion.ConfigureAwait(false); // rethrows a failure of the node to the host
    }

    public ValueTask DisposeAsync() => _node?.DisposeAsync() ?? default;

    /// <summary>Waits for StartAsync or for the first call of the node, and then opens the node.</summary>
    private async Task OpenAsync()
    {
        if (_node is not { } node)
            return;

        await Task.WhenAny(_startRequested.Task, node.FirstCall).ConfigureAwait(false);
        try
        {
            await Task.Run(node.Open).ConfigureAwait(false);
        }
        catch (Exception exception)
        {
            node.Member.Fail(exception); // calls that already wait get the cause instead of a timeout
            throw;
        }

        if (_stopsHostOnFailure)
            _ = StopHostIfFaultedAsync(node.Completion);
    }

    private async Task StopHostIfFaultedAsync(Task completion)
    {
        await completion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (completion.IsFaulted)
            host.StopApplication();
    }

    /// <summary>Transfers leadership before stopping, so that the others need not wait for an election.</summary>
    private static async Task HandOverAsync(RaftNode<TResult> node, CancellationToken cancellation)
    {
        if (!node.IsLeader || !node.Members.Any(member => member.Id != node.NodeId && member.IsVoter))
            return;

        try
        {
            using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            limit.CancelAfter(TimeSpan.FromSeconds(2));
            await node.HandOverAsync(limit.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is RaftUnavailableException or OperationCanceledException)
        {
            // The transfer is only an optimization, so stop without it.
        }
    }
}
