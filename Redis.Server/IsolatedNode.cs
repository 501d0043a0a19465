using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Replica;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server;

/// <summary>A replica without connections, for subcommands that replay a data directory.</summary>
internal sealed class IsolatedNode : IIsolatedNode
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private readonly RaftHost _host;

    public IsolatedNode(ServerOptions options) =>
        (_host, State) = Node.CreateIsolated(options, NullLoggerFactory.Instance);

    public RaftReplica Replica => _host.Replica;

    public RaftStatus? Status => _host.Group.Status;

    public CommandContext State { get; }

    public long AppliedIndex => _host.ApplyLoop.AppliedIndex;

    public Exception? Failure => _host.Ended.Exception?.InnerException;

    public async Task OpenAsync()
    {
        _host.OpenForReplay();
        while (_host.Status is { State: NodeState.Loading, HasStarted: false } && !_host.Ended.IsCompleted)
            await Platform.Delay(PollInterval).ConfigureAwait(false);

        if (_host.Ended.IsCompleted)
            await _host.Ended.ConfigureAwait(false);
    }

    public void Receive(int leader, AppendRequest request) => Replica.Step(server => server.Receive(leader, request));

    public void Skip(EntryPart part) => _host.Holds.Assume(part);

    public async Task RecoverAloneAsync()
    {
        if (await _host.RecoverAloneAsync().ConfigureAwait(false) is { } failure)
            throw new StorageException(failure);
    }

    public Task<string> BootstrapAsync() => _host.Startup.InitAsync(null);

    public void Dispose() => _host.Dispose();
}
