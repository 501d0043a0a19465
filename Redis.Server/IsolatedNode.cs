using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Holds;
using Redis.Server.Replica;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server;

/// <summary>
/// A node that neither listens nor connects to peers. Offline tools, such as <c>recover</c> and a point-in-time
/// restore, use it to replay a log on a data directory. Call OpenAsync first.
/// </summary>
internal sealed class IsolatedNode : IIsolatedNode
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private readonly RaftHost _host;

    public IsolatedNode(ServerOptions options) =>
        (_host, State) = Node.CreateIsolated(options, NullLoggerFactory.Instance);

    public RaftReplica Replica => _host.Replica;

    public RaftStatus? Status => _host.Group.Status;

    /// <summary>The replicated state, including the keyspace.</summary>
    public CommandContext State { get; }

    public long AppliedIndex => _host.ApplyLoop.AppliedIndex;

    public bool WouldBeHeld =>
        ApplyMark.Read(Replica.Files!).IsHeld || new HoldFile(Replica.Files!).Requested is not null;

    /// <summary>The error that has stopped the node, or null.</summary>
    public Exception? Failure => _host.Ended.Exception?.InnerException;

    /// <summary>Opens the data directory, and waits until its snapshot is loaded. Throws if the node fails.</summary>
    public async Task OpenAsync()
    {
        _host.OpenForReplay();
        while (_host.Status is { State: NodeState.Loading, HasStarted: false } && !_host.Ended.IsCompleted)
            await Platform.Delay(PollInterval).ConfigureAwait(false);

        if (_host.Ended.IsCompleted)
            await _host.Ended.ConfigureAwait(false);
    }

    /// <summary>Hands entries to Raft, as if the leader with this id had sent them.</summary>
    public void Receive(int leader, AppendRequest request) => Replica.Step(server => server.Receive(leader, request));

    /// <summary>
    /// Leaves out a request that an operator has skipped in the original cluster, for example because it crashed the
    /// nodes. Call it before the request's entry is received.
    /// </summary>
    public void Skip(EntryPart part) => _host.Holds.Assume(part);

    /// <summary>Makes this node the only member by force, applies the whole log, and writes a snapshot.</summary>
    public async Task RecoverAloneAsync()
    {
        if (await _host.RecoverAloneAsync().ConfigureAwait(false) is { } failure)
            throw new StorageException(failure);
    }

    /// <summary>Bootstraps a cluster from the directory's RDB file, and returns its newly generated id.</summary>
    public Task<string> BootstrapAsync() => _host.Startup.InitAsync(null);

    public void Dispose() => _host.Dispose();
}
