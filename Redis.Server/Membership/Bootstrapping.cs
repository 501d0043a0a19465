using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// raft.bootstrap: nodes that were started alike form one cluster, once. The plan says which of them begins it, and when;
/// all others join whatever member they find.
/// </summary>
internal sealed class Bootstrapping : IDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan WatchInterval = TimeSpan.FromSeconds(10);

    private readonly Consensus _consensus;
    private readonly Admission _admission;
    private readonly NodeIdentity _self;
    private readonly PeerMesh _mesh;
    private readonly NodeClient _client;
    private readonly NodeStates _states;
    private readonly Action<Exception> _fail;
    private readonly ServerOptions _options;
    private readonly Joining _joining;
    private readonly ILogger _logger;
    private readonly IBootstrapPlan? _plan;
    private readonly CancellationTokenSource _ended = new();
    private volatile bool _takesPart;
    private volatile bool _asksToJoin;
    private volatile bool _hasEnded;
    private string _said = "";

    public Bootstrapping(
        Consensus consensus, Admission admission, NodeIdentity self, PeerMesh mesh, NodeClient client,
        NodeStates states, Joining joining, Action<Exception> fail, ServerOptions options, ILogger logger)
    {
        (_consensus, _admission, _self, _mesh, _client, _states) = (consensus, admission, self, mesh, client, states);
        (_joining, _fail, _options, _logger) = (joining, fail, options, logger);
        ForeignClusters = new ForeignClusters(() => Platform.TickCount, logger);
        _plan = options.Raft.BootstrapName is { } name
            ? new NodesBehindName(name, self.Instance, name.ResolveAsync)
            : options.Raft.Bootstrap.Count > 0 ? new ListedNodes(options, self.Instance)
            : null;
    }

    /// <summary>How far this node has come. Any thread.</summary>
    public BootstrapState State =>
        new(_self.Instance, Phase, _self.ClusterId, _plan?.Text ?? "", _options.Raft.ClusterName);

    public ForeignClusters ForeignClusters { get; }

    /// <summary>Whether this node started on the directory of a member that was removed. Any thread.</summary>
    public bool WasRemoved { get; private set; }

    /// <summary>Whether this node is a voter or a learner, and its former id is removed. Any thread.</summary>
    public bool HasEnded => !_takesPart || _hasEnded;

    private string Phase =>
        _self.ClusterId.Length > 0 ? BootstrapState.Member
        : _asksToJoin ? BootstrapState.Joining
        : _takesPart ? BootstrapState.Waiting
        : BootstrapState.Manual;

    /// <summary>
    /// Runs before clients are let in: from then on RAFT.CLUSTER INIT and JOIN are refused if this node forms a cluster
    /// by itself.
    /// </summary>
    public void Prepare()
    {
        WasRemoved = _admission.State == NodeState.Uninitialized
            && Directory.EnumerateDirectories(_options.Directory, $"{Retirement.FolderPrefix}*").Any();
        if (_plan is null)
            return;

        if (_admission.State != NodeState.Uninitialized)
        {
            _takesPart = true;
        }
        else if (WasRemoved)
        {
            _logger.LogWarning(
                "This node was removed from its cluster, so raft.bootstrap has no effect. To let it join again, empty its data directory, or call RAFT.CLUSTER JOIN");
        }
        else
        {
            _takesPart = true;
            _admission.State = NodeState.Joining;
        }
    }

    /// <summary>Begins, once this node can be reached.</summary>
    public void Start()
    {
        if (_plan is not null && _takesPart)
            _ = RunAsync(_plan);
    }

    public void Dispose()
    {
        _ended.Cancel();
        _ended.Dispose();
    }

    private async Task RunAsync(IBootstrapPlan plan)
    {
        CancellationToken ended = _ended.Token;
        bool joins = _self.ClusterId.Length == 0;
        try
        {
            while (_self.ClusterId.Length == 0)
            {
                await AdvanceAsync(plan, ended).ConfigureAwait(false);
                if (_self.ClusterId.Length == 0)
                    await Platform.Delay(Pause, ended).ConfigureAwait(false);
            }

            await IntroduceAsync(plan, ended).ConfigureAwait(false);

            // The address of this node may have belonged to a member that is down at the moment.
            if (joins || _options.Raft.Address.Length > 0)
                await ReplaceFormerSelvesAsync(ended).ConfigureAwait(false);

            _hasEnded = true;

            // Not with a list: it may name machines that have long had other owners, and asking means logging in.
            if (plan is NodesBehindName)
                await WatchForForeignClustersAsync(plan, ended).ConfigureAwait(false);
        }
        catch (Exception) when (ended.IsCancellationRequested)
        {
            // The node stops.
        }
        catch (Exception exception)
        {
            _fail(exception);
        }
    }

    /// <summary>Asks all nodes, then joins one, begins a cluster, or does nothing yet.</summary>
    private async Task AdvanceAsync(IBootstrapPlan plan, CancellationToken ended)
    {
        BootstrapAnswer[] answers = await AskAllAsync(plan, ended).ConfigureAwait(false);
        string name = _options.Raft.ClusterName;
        BootstrapAnswer[] members =
            [.. answers.Where(answer => answer.State is { ClusterId.Length: > 0 } state && state.ClusterName == name)];
        string[] clusters = [.. members.Select(member => member.State!.ClusterId).Distinct()];
        if (clusters.Length > 1)
        {
            Say($"the nodes of raft.bootstrap belong to different clusters: {string.Join(", ", members.Select(member => $"{member.Address} to {member.State!.ClusterId}"))}");
        }
        else if (clusters.Length == 1)
        {
            _asksToJoin = true;
            string? failure = await _joining.RunAsync([.. members.Select(member => member.Address)], ended)
                .ConfigureAwait(false);
            _asksToJoin = false;
            Say(failure ?? "");
        }
        else if (Array.Find(answers, answer => answer.State is { } state && state.ClusterName != name) is { } other)
        {
            Say($"raft.cluster-name is {ClusterName.Describe(other.State!.ClusterName)} at {other.Address}, "
                + $"and {ClusterName.Describe(name)} on this node");
        }
        else if (plan.Obstacle(answers) is { } obstacle)
        {
            Say(obstacle);
        }
        else
        {
            string id = await _states.InitAsync(null).ConfigureAwait(false);
            _logger.LogInformation("All {Count} nodes of raft.bootstrap have answered: began cluster {ClusterId}",
                answers.Select(answer => answer.State?.Instance).OfType<string>().Distinct().Count(), id);
        }
    }

    /// <summary>Two complete clusters behind one name never dial each other, so they have to be looked for.</summary>
    private async Task WatchForForeignClustersAsync(IBootstrapPlan plan, CancellationToken ended)
    {
        while (true)
        {
            await Platform.Delay(WatchInterval, ended).ConfigureAwait(false);
            foreach (BootstrapAnswer answer in await AskAllAsync(plan, ended).ConfigureAwait(false))
            {
                if (answer.State is { ClusterId.Length: > 0 } state && state.ClusterId != _self.ClusterId)
                    ForeignClusters.Note(state.ClusterId, answer.Address);
            }
        }
    }

    private async Task<BootstrapAnswer[]> AskAllAsync(IBootstrapPlan plan, CancellationToken ended)
    {
        IReadOnlyList<string> addresses = await plan.FindAsync(ended).ConfigureAwait(false);
        return await Task.WhenAll(addresses.Select(address => AskAsync(address, ended))).ConfigureAwait(false);
    }

    private async Task<BootstrapAnswer> AskAsync(string address, CancellationToken ended)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(ended);
        Platform.CancelAfter(limit, _options.Raft.ConnectionTimeout);
        try
        {
            RespReply reply = await _client.AskAsync(address, ["RAFT.BOOTSTRAP"], limit.Token)
                .ConfigureAwait(false);
            return BootstrapState.Of(reply) is { } state
                ? new BootstrapAnswer(address, state, "") : new BootstrapAnswer(address, null, LoginRefusal.Explain(reply.ToString()));
        }
        catch (IOException exception)
        {
            return new BootstrapAnswer(address, null, exception.Message);
        }
    }

    /// <summary>
    /// A node that joined and never heard its leader knows no member. If it has moved since, the members look for it in
    /// vain, so it tells the nodes of the list where it is.
    /// </summary>
    private async Task IntroduceAsync(IBootstrapPlan plan, CancellationToken ended)
    {
        while (_admission.State == NodeState.Loading)
            await Platform.Delay(Pause, ended).ConfigureAwait(false);

        while (_consensus.Read((server, _) => server.Configuration.UsedIds.Count == 0, true))
        {
            foreach (string address in await plan.FindAsync(ended).ConfigureAwait(false))
                await TellWhereItIsAsync(address, ended).ConfigureAwait(false);

            await Platform.Delay(Pause, ended).ConfigureAwait(false);
        }
    }

    private async Task TellWhereItIsAsync(string address, CancellationToken ended)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(ended);
        Platform.CancelAfter(limit, _options.Raft.ProxyResponseTimeout);
        try
        {
            string id = _self.NodeId.ToString(CultureInfo.InvariantCulture);
            string[] request = ["RAFT.NODE", "MOVE", id, _options.AdvertisedAddress];
            await _client.AskAsync(address, request, limit.Token).ConfigureAwait(false);
        }
        catch (IOException)
        {
            // Another one may lead.
        }
    }

    /// <summary>
    /// A node that lost its disk comes back under a new id; the old one at the same address counts as a voter that is
    /// down. Once this node votes, the leader has reached it at that address, so nobody else is there.
    /// </summary>
    private async Task ReplaceFormerSelvesAsync(CancellationToken ended)
    {
        while (true)
        {
            (bool hasRole, int former, string? leader) = _consensus.Read((server, _) => FormerSelf(server),
                default);
            if (hasRole && former == 0)
                return;

            if (leader is not null)
                await RemoveAsync(former, leader, ended).ConfigureAwait(false);

            await Platform.Delay(Pause, ended).ConfigureAwait(false);
        }
    }

    private async Task RemoveAsync(int former, string leader, CancellationToken ended)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(ended);
        Platform.CancelAfter(limit, _options.Raft.JoinTimeout);
        try
        {
            string[] request = ["RAFT.NODE", "REMOVE", former.ToString(CultureInfo.InvariantCulture)];
            RespReply reply = await _client.AskAsync(leader, request, limit.Token).ConfigureAwait(false);
            _logger.LogInformation(
                "This node was node {Former} before it lost its data. Removing that node from the cluster: {Reply}",
                former, reply);
        }
        catch (IOException exception)
        {
            _logger.LogInformation(
                "This node was node {Former} before it lost its data. That node could not be removed yet: {Reason}", former,
                exception.Message);
        }
    }

    private (bool HasRole, int Former, string? Leader) FormerSelf(RaftServer server)
    {
        ClusterConfiguration configuration = server.Configuration;
        if (configuration.Find(server.NodeId) is { Role: MemberRole.Learner })
            return (true, 0, null); // it never votes, so it replaces no voter

        if (configuration.Find(server.NodeId) is not { IsVoter: true } self)
            return default;

        Raft.Core.Member? former = _mesh.OwnAddress is { } own && HostPort.AreSame(self.Address, own)
            ? configuration.Members.FirstOrDefault(
                member => member.Id < self.Id && HostPort.AreSame(member.Address, self.Address))
            : null;
        if (former is not null && _mesh.IsConnected(former.Id))
            return default; // it has moved, and the configuration will follow

        return former is null ? (true, 0, null) : (true, former.Id, configuration.Find(server.Leader)?.Address);
    }

    /// <summary>Logs each reason once.</summary>
    private void Say(string reason)
    {
        if (reason != _said && reason.Length > 0)
            _logger.LogInformation("No cluster yet: {Reason}", reason);

        _said = reason;
    }
}
