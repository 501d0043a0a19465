using Microsoft.Extensions.Hosting;

namespace Raft.Storage;

/// <summary>Starts and stops a node with its host, and the host with its node.</summary>
/// <remarks>
/// Hosted services start in the order of registration and stop in reverse. So that any of them can use the node, it
/// opens at its own turn or at the first call, whichever is earlier, and stops after all of them. It does not always
/// open first, because an earlier service may prepare its directory, for example from a backup.
/// </remarks>
/// <param name="host">The program's.</param>
internal sealed class HostedNode<TResult>(IHostApplicationLifetime host) : IHostedLifecycleService, IAsyncDisposable
{
    private readonly TaskCompletionSource _ownTurn = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Task? _opening;
    private bool _hasLifecycle;
    private RaftNode<TResult>? _node;
    private bool _stopsHost;

    /// <summary>
    /// Makes the node. This is not called where the tests of a program have put something else in its place.
    /// </summary>
    public RaftNode<TResult> Make(RaftNodeOptions options, IStateMachine<TResult> stateMachine, bool stopsHost)
    {
        _stopsHost = stopsHost;
        return _node = new RaftNode<TResult>(options, stateMachine);
    }

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _hasLifecycle = true;
        _opening ??= OpenAsync();
        return Task.CompletedTask;
    }

    public Task StartAsync(CancellationToken cancellationToken)
    {
        _ownTurn.TrySetResult();
        return (_opening ??= OpenAsync()).WaitAsync(cancellationToken);
    }

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Stops the node only under a host that knows no more than <see cref="IHostedService"/>.</summary>
    public Task StopAsync(CancellationToken cancellationToken) =>
        _hasLifecycle ? Task.CompletedTask : StoppedAsync(cancellationToken);

    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        if (_node is null)
            return;

        await HandOverAsync(_node, cancellationToken).ConfigureAwait(false);
        await DisposeAsync().ConfigureAwait(false);
        if (_stopsHost && _opening is { IsCompletedSuccessfully: true })
            await _node.Completion.ConfigureAwait(false); // what runs the host throws this, as for its own services
    }

    public ValueTask DisposeAsync() => _node?.DisposeAsync() ?? default;

    private async Task OpenAsync()
    {
        if (_node is not { } node)
            return;

        await Task.WhenAny(_ownTurn.Task, node.Called).ConfigureAwait(false);
        try
        {
            await Task.Run(node.Open).ConfigureAwait(false);
        }
        catch (Exception exception)
        {
            node.Member.Fail(exception); // calls that already wait get the cause instead of a timeout
            throw;
        }

        if (_stopsHost)
            _ = StopHostAsync(node.Completion);
    }

    private async Task StopHostAsync(Task completion)
    {
        await completion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (completion.IsFaulted)
            host.StopApplication();
    }

    /// <summary>The others need not find out that their leader is gone.</summary>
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
            // Nobody can take over: then nobody misses this node either.
        }
    }
}
