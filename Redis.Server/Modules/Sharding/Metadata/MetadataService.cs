using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// On the leader: a messenger to each other group, what they tell of this one, and the replies that wait until all
/// groups have what was changed.
/// </summary>
internal sealed class MetadataService : IDisposable
{
    private static readonly TimeSpan LookInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Where there are no other groups.</summary>
    private static readonly TimeSpan IdleInterval = TimeSpan.FromSeconds(1);

    private readonly IApplyLoop _application;
    private readonly IConsensus _consensus;
    private readonly NodeIdentity _self;
    private readonly ShardProposals _proposals;
    private readonly ShardState _state;
    private readonly ServerOptions _options;
    private readonly Func<string, GroupMessenger> _create;
    private readonly CancellationTokenSource _stop = new();
    private readonly Lock _lock = new();
    private volatile GroupMessenger[] _messengers = [];
    private Task _noting = Task.CompletedTask;

    public MetadataService(
        IApplyLoop application, IConsensus consensus, NodeIdentity self, ShardProposals proposals, ShardState state,
        ServerOptions options, Func<string, GroupMessenger> create)
    {
        _application = application;
        _consensus = consensus;
        _self = self;
        _proposals = proposals;
        _state = state;
        _options = options;
        _create = create;
        state.Messages.Added = Wake;
        state.Items.Added = Wake;
    }

    public void Start() => _ = RunAsync();

    /// <summary>
    /// Holds the reply to the request whose turn it is back until all groups have what it changed; false when it changed
    /// nothing of the kind. Application's turn.
    /// </summary>
    public bool TryHold(RequestStream stream, RespWriter reply)
    {
        long change = _state.Items.Awaited;
        if (change == 0)
            return false;

        Adjust();
        stream.Head!.MarkDeferred();
        _ = AnswerAsync(stream, reply.Written.ToArray(), change);
        return true;
    }

    public void Dispose()
    {
        _stop.Cancel();
        Adjust();
    }

    private async Task RunAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            Adjust();
            if (_state.Table is { } table)
            {
                _application.Post(() => _state.Messages.Forget(_application.ClusterTime));
                if (_messengers.Length > 0 && _noting.IsCompleted)
                    _noting = NoteNodesAsync(table.Own);
            }

            await Platform.Delay(_options.Sharding.IsEnabled ? LookInterval : IdleInterval, _stop.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Notes the own group's nodes where they have changed: others send clients to the first one.</summary>
    private async Task NoteNodesAsync(ShardGroup own)
    {
        List<ShardNode> nodes = GroupView.Of(_consensus, _self).Nodes;
        if (_options.Sharding.IsEnabled && !_options.Sharding.IsExternal && nodes.Count > 0
            && (own.Version == EntryId.None || !nodes.SequenceEqual(own.Nodes)))
        {
            await _proposals.RunAsync(new ShardWriter(ShardAction.Nodes).Text(own.Id).Nodes(nodes)
                .Entry(EntryId.None)).ConfigureAwait(false);
            Wake();
        }
    }

    private async Task AnswerAsync(RequestStream stream, byte[] reply, long change)
    {
        GroupMessenger[] messengers = _messengers;
        string?[] objections = await Task.WhenAll(messengers.Select(one => one.ToldAsync(change))).ConfigureAwait(false);
        string missing = string.Join(", ", messengers.Zip(objections).Where(pair => pair.Second is not null)
            .Select(pair => $"{pair.First.Group} ({pair.Second})"));
        _application.Complete(stream, writer =>
        {
            if (missing.Length == 0)
                writer.Raw(reply);
            else
                writer.Error($"ERR done in this shard group, but not yet in {missing}: it follows as soon as possible");
        });
    }

    /// <summary>Makes the messengers those to the groups that there are now.</summary>
    private void Adjust()
    {
        lock (_lock)
        {
            bool isWanted = !_stop.IsCancellationRequested && _consensus.State.Role == RaftRole.Leader;
            string[] others = !isWanted || _state.Table is not { } table ? []
                : [.. table.Groups.Select(group => group.Id).Where(id => id != table.Own.Id)];
            if (others.SequenceEqual(_messengers.Select(one => one.Group)))
                return;

            GroupMessenger[] before = _messengers;
            _messengers =
            [
                .. others.Select(id => Array.Find(before, one => one.Group == id)
                    ?? _create(id)),
            ];
            foreach (GroupMessenger gone in before.Except(_messengers))
                gone.Dispose();
        }
    }

    private void Wake()
    {
        foreach (GroupMessenger messenger in _messengers)
            messenger.Wake();
    }
}
