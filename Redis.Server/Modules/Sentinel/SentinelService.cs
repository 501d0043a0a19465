using Raft.Core;

namespace Redis.Server.Modules.Sentinel;

/// <summary>
/// Moves Sentinel clients to a new leader. Such clients do not follow MOVED. They ask the Sentinel for the master again
/// only after a disconnect. So when a node can no longer serve these clients, it closes their connections.
/// </summary>
internal sealed class SentinelService : IModuleService
{
    private readonly ModuleContext _node;
    private readonly SentinelView _view;
    private readonly bool _hasPort;
    private bool _wasLeader;

    public SentinelService(ModuleContext node)
    {
        _node = node;
        _view = new SentinelView(node.Group, node.Options,
            node.ApplyLoop.Observers.Channels);
        node.Hooks.CommandFamilies.Add(new SentinelCommands(node.Options, node.Group, node.ApplyLoop,
            _view));
        SentinelFailover failover = new(node, _view);
        node.Hooks.CommandFamilies.Add(failover);
        node.Hooks.NodeSubcommands[SentinelFailover.RelayName] = failover.RunForPeer;
        _hasPort = node.Options.Sentinel.Port > 0;
        if (_hasPort)
        {
            node.Hooks.Ports.Add(new SentinelPort(node.Options.Sentinel, node.Commands, _view));
            node.Hooks.Moved = OnMoved;
        }
    }

    public void OnLeaderChanged(in RaftChange change)
    {
        bool isLeader = change.Role == RaftRole.Leader;
        if (_hasPort && _wasLeader && !isLeader && _node.Group.Is(NodeCondition.NotForwarding))
            _node.ApplyLoop.Add(Work.Run(DisconnectClients));

        _wasLeader = isLeader;
        int leader = change.Leader;
        _node.ApplyLoop.Add(Work.Run(() => _view.OnLeaderChanged(leader)));
    }

    public void Dispose()
    {
    }

    /// <summary>
    /// Closes the connection of a client that got MOVED. The connection stays open if followers forward requests to the
    /// leader. It also stays open in a sharded cluster, whose clients do follow MOVED.
    /// </summary>
    private void OnMoved(ClientConnection client)
    {
        if (!_node.Options.Raft.Forwards && _node.Hooks.Topology is null)
            client.End(ConnectionState.Retiring);
    }

    /// <summary>
    /// Disconnects the clients of a deposed leader. Subscribers, operators (recognized by a RAFT command as their last
    /// command) and connections to the Sentinel port stay connected, because they do not depend on the leader.
    /// </summary>
    private void DisconnectClients()
    {
        foreach (ClientConnection client in _node.Clients.All)
        {
            bool stays = client.Info.ModulePort is not null || client.ReceivesPushes
                || client.Info.LastCommand.StartsWith("raft", StringComparison.Ordinal);
            if (!stays)
                LocalClient.Of(client).CloseAfterPending();
        }
    }
}
