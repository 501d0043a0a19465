using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Forms one cluster out of nodes that were started with the same seeds: a list of addresses, or one DNS name for all
/// nodes. A node with an empty directory asks all seeds for their state, in rounds. If a seed is a member of a cluster,
/// the node joins that cluster. Otherwise the <see cref="IBootstrapPolicy"/> lets exactly one node bootstrap, and the
/// other nodes join it in a later round.
/// </summary>
/// <remarks>
/// A second cluster must never form. A node that has lost its disk looks like a new node, but it must rejoin rather
/// than bootstrap. It rejoins under a new id, because it has forgotten its votes. Then it removes its former id.
/// </remarks>
internal sealed class ClusterFormation(MembershipContext context, ClusterJoiner joiner, ForeignClusters foreignClusters)
{
    private static readonly TimeSpan RoundInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan ForeignClusterInterval = TimeSpan.FromSeconds(10);

    // By default, members call a missing one every 100 ms.
    private static readonly TimeSpan ListeningTime = TimeSpan.FromMilliseconds(500);

    // One seed with an expected number of nodes is a DNS name for all of them. Without seeds, formation is manual.
    private readonly IBootstrapPolicy? _policy = context.Options switch
    {
        { Seeds: [var name], ExpectedNodes: > 0 and int count } =>
            new SeedNamePolicy(name, count, context.Instance, context.SettingNames),
        { Seeds.Count: > 0 } => new SeedListPolicy(context),
        _ => null,
    };

    private readonly long _createdAt = Platform.TickCount;
    private (string? Reason, LogLevel Level) _logged;
    private volatile string? _waitReason;
    private volatile string? _caller;
    private volatile bool _hasSeenHandshake;
    private volatile bool _isAutomatic;
    private volatile bool _isJoining;
    private volatile bool _isComplete;

    /// <inheritdoc cref="ClusterMembership.BootstrapState"/>
    public BootstrapState State
    {
        get
        {
            // Read the flag before the cluster id. A join sets the id and then clears the flag, so the opposite order
            // could report "waiting" for a node that has just joined.
            bool isJoining = _isJoining;
            string clusterId = context.ClusterId;
            string phase = PhaseOf(clusterId, isJoining);
            return new(context.Instance, phase, clusterId, _policy?.Seeds ?? "", context.Options.ClusterName);
        }
    }

    /// <summary>What formation is waiting for; null if nothing is known. Thread-safe.</summary>
    public string? WaitReason => WasRemoved && !HasCluster
        ? $"this node was removed from its cluster, and joins one only if you call {context.SettingNames.Join}"
        : _waitReason;

    /// <summary>Whether this node started on the directory of a removed member. Thread-safe.</summary>
    public bool WasRemoved { get; private set; }

    /// <summary>
    /// Whether formation is finished: this node is a member, and any id that it had before losing its disk is removed.
    /// Always true if automatic formation is off. Thread-safe.
    /// </summary>
    public bool IsComplete => !_isAutomatic || _isComplete;

    private bool HasCluster => context.ClusterId.Length > 0;

    /// <inheritdoc cref="ClusterMembership.Prepare"/>
    public void Prepare()
    {
        bool isEmpty = !HasCluster;
        WasRemoved = isEmpty && MemberRemoval.HasArchive(context.Replica.Files!.Path);
        _isAutomatic = _policy is not null && !WasRemoved;
        if (_isAutomatic && isEmpty)
        {
            context.Host.Phase = MembershipPhase.Joining;
        }
        else if (_policy is not null && WasRemoved)
        {
            context.Logger.LogWarning(
                "This node was removed from its cluster, so {Seeds} has no effect. To let it join again, empty its "
                + "data directory, or call {Join}", context.SettingNames.Seeds, context.SettingNames.Join);
        }
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        if (_policy is null || !_isAutomatic)
            return;

        try
        {
            bool wasEmpty = !HasCluster;
            await JoinOrBootstrapAsync(_policy, stopping).ConfigureAwait(false);
            await AnnounceAddressAsync(_policy, stopping).ConfigureAwait(false);

            // After a restart, this node treats an older member at its address as its own former id only if the
            // operator configured that address. An automatically assigned address may have belonged to a member that is
            // merely down.
            if (wasEmpty || context.Options.HasFixedAddress)
                await new FormerIdRemoval(context, RoundInterval).RunAsync(stopping).ConfigureAwait(false);

            _isComplete = true;

            // Keep polling a DNS name, but not a fixed seed list. The listed addresses may belong to unrelated servers
            // by now, and every request would send them the cluster's password.
            if (_policy is SeedNamePolicy)
                await WatchForForeignClustersAsync(_policy, stopping).ConfigureAwait(false);
        }
        catch (Exception) when (stopping.IsCancellationRequested)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            context.Host.Fail(exception);
        }
    }

    /// <summary>Reports that a peer has begun a handshake, which is not authenticated yet.</summary>
    public void OnHandshakeBegun() => _hasSeenHandshake = true;

    /// <summary>Reports that a peer takes this node for a member. The text names the peer for the operator.</summary>
    public void OnCalled(string caller) => _caller ??= caller;

    /// <summary>
    /// Listens before this node bootstraps without asking any other. A founder that has lost its disk looks like a new
    /// node, except that its former members still call it. A later call changes nothing, because a stray caller must
    /// not stop a node that has served.
    /// </summary>
    /// <param name="limit">Shortens the wait for a call.</param>
    /// <returns>The first caller; null if nobody has called, so that the node may bootstrap.</returns>
    public async Task<string?> ListenForFormerMembersAsync(TimeSpan? limit)
    {
        TimeSpan wait = limit < ListeningTime ? limit.Value : ListeningTime;
        await Platform.Delay(wait).ConfigureAwait(false);

        // A process that has just started may be slow to check the first login.
        if (_hasSeenHandshake && _caller is null)
            await Platform.Delay(wait).ConfigureAwait(false);

        return _caller;
    }

    /// <summary>On the node that has bootstrapped, waits until all seeds are voters, or Raft has stopped.</summary>
    public async Task WaitForSeedsAsync(CancellationToken stopping)
    {
        long began = Platform.Timestamp;
        while (context.Status is { Configuration.Members: var members } status)
        {
            string[] missing = [.. context.Options.Seeds.Where(
                seed => !members.Any(member => member.IsVoter && HostPort.AreSame(member.Address, seed)))];
            if (missing.Length == 0 && status.IsConfigurationCommitted && members.Count > 0)
                break;

            if (missing.Length > 0)
                ReportWaitReason(DescribeMissingSeeds(missing, members));

            // Poll less often as the wait grows, or many groups that form at once take the processor from each other.
            long pause = Math.Clamp(Platform.ElapsedSince(began).Ticks / 10, PollInterval.Ticks, RoundInterval.Ticks);
            await Platform.Delay(new TimeSpan(pause), stopping).ConfigureAwait(false);
        }

        _waitReason = null;
    }

    /// <summary>Returns the seed addresses at which another member of this node's cluster replies.</summary>
    public async Task<string[]> FindOtherMembersAsync(CancellationToken stopping)
    {
        if (_policy is null)
            return [];

        SeedReply[] replies = await AskSeedsAsync(_policy, stopping).ConfigureAwait(false);
        return [.. replies
            .Where(reply => reply.State?.ClusterId == context.ClusterId && reply.State.Instance != context.Instance)
            .Select(reply => reply.Address)];
    }

    private string PhaseOf(string clusterId, bool isJoining)
    {
        if (clusterId.Length > 0)
            return BootstrapState.Member;

        if (isJoining)
            return BootstrapState.Joining;

        return _isAutomatic ? BootstrapState.Waiting : BootstrapState.Manual;
    }

    private string DescribeMissingSeeds(string[] missing, IReadOnlyList<Member> members)
    {
        bool haveAllJoined = missing.All(seed => members.Any(member => HostPort.AreSame(member.Address, seed)));
        if (haveAllJoined)
            return $"the new cluster waits for {string.Join(", ", missing)} to catch up";

        return $"the new cluster waits for {string.Join(", ", missing)} to join, and has "
            + $"{string.Join(", ", members.Select(member => member.Address))}. {context.SettingNames.Seeds} must "
            + $"spell each address exactly as the {context.SettingNames.Address} of that node";
    }

    /// <summary>Null unless the members report different cluster ids. A member need not report one.</summary>
    private string? DescribeDifferentClusters(SeedReply[] members)
    {
        SeedReply[] identified = [.. members.Where(member => member.State!.ClusterId.Length > 0)];
        if (identified.DistinctBy(member => member.State!.ClusterId).Count() <= 1)
            return null;

        return $"the nodes of {context.SettingNames.Seeds} belong to different clusters: "
            + string.Join(", ", identified.Select(member => $"{member.Address} to {member.State!.ClusterId}"));
    }

    private async Task JoinOrBootstrapAsync(IBootstrapPolicy policy, CancellationToken stopping)
    {
        while (!HasCluster)
        {
            string? waitReason = await RunRoundAsync(policy, stopping).ConfigureAwait(false);
            if (waitReason is null)
                break;

            ReportWaitReason(waitReason);
            await Platform.Delay(RoundInterval, stopping).ConfigureAwait(false);
        }

        _waitReason = null;
    }

    /// <summary>One round: asks all seeds, then joins or bootstraps if possible.</summary>
    /// <returns>Null if this node is a member now; otherwise what it waits for.</returns>
    private async Task<string?> RunRoundAsync(IBootstrapPolicy policy, CancellationToken stopping)
    {
        SeedReply[] replies = await AskSeedsAsync(policy, stopping).ConfigureAwait(false);
        stopping.ThrowIfCancellationRequested();
        string name = context.Options.ClusterName;
        SeedReply[] members = [.. replies.Where(
            reply => reply.State is { Phase: BootstrapState.Member } state && state.ClusterName == name)];
        if (DescribeDifferentClusters(members) is { } conflict)
            return conflict;

        if (members.Length > 0)
        {
            _isJoining = true;
            string? failure = await joiner.JoinAsync([.. members.Select(member => member.Address)], stopping)
                .ConfigureAwait(false);
            _isJoining = false;
            return failure is null ? null : $"cannot join through {failure}";
        }

        if (Array.Find(replies, reply => reply.State is { } state && state.ClusterName != name) is { } other)
        {
            return $"{context.SettingNames.ClusterName} is {ClusterNames.Quote(other.State!.ClusterName)} at {other.Address}, "
                + $"and {ClusterNames.Quote(name)} on this node";
        }

        if (policy.GetWaitReason(replies) is { } obstacle)
            return obstacle;

        string clusterId = await context.Host.BootstrapAsync(null).ConfigureAwait(false);
        context.Logger.LogInformation(
            "All {Count} nodes of {Seeds} have answered: bootstrapped cluster {ClusterId}",
            replies.Select(reply => reply.State?.Instance).OfType<string>().Distinct().Count(),
            context.SettingNames.Seeds,
            clusterId);
        return null;
    }

    private async Task<SeedReply[]> AskSeedsAsync(IBootstrapPolicy policy, CancellationToken stopping)
    {
        IReadOnlyList<string> addresses = await policy.ResolveAsync(stopping).ConfigureAwait(false);
        return await Task.WhenAll(addresses.Select(AskAsync)).ConfigureAwait(false);

        async Task<SeedReply> AskAsync(string address)
        {
            using CancellationTokenSource limit =
                MembershipContext.NewTimeout(context.Options.ConnectTimeout, stopping);
            try
            {
                BootstrapState state =
                    await context.Protocol.GetBootstrapStateAsync(address, limit.Token).ConfigureAwait(false);
                return new SeedReply(address, state, "");
            }
            catch (IOException exception)
            {
                return new SeedReply(address, null, exception.Message, exception is SeedRefusalException);
            }
        }
    }

    /// <summary>
    /// Sends this node's address to the seeds until this node receives a configuration. Suppose a node joins, stops
    /// before it hears from the leader, and restarts at another address. That node knows no member, and no member knows
    /// its new address. It can therefore reach the cluster only through the seeds.
    /// </summary>
    private async Task AnnounceAddressAsync(IBootstrapPolicy policy, CancellationToken stopping)
    {
        while (context.Host.Phase == MembershipPhase.Loading)
            await Platform.Delay(RoundInterval, stopping).ConfigureAwait(false);

        // UsedIds is empty until the first configuration arrives.
        while (context.Protocol.CanRequestMove && context.Configuration.UsedIds.Count == 0)
        {
            try
            {
                MembershipClient client =
                    new(context, new(MembershipChange.Move, context.NodeId, context.Host.Address));
                IReadOnlyList<string> seeds = await policy.ResolveAsync(stopping).ConfigureAwait(false);
                await client.SendAsync(seeds, stopRetrying: stopping, cancellation: stopping)
                    .ConfigureAwait(false);
            }
            catch (IOException)
            {
                // This node's own address is unknown at the moment.
            }

            await Platform.Delay(RoundInterval, stopping).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Polls the seed name for members of another cluster. Two complete clusters that share a DNS name never dial each
    /// other, so they would otherwise go unnoticed.
    /// </summary>
    private async Task WatchForForeignClustersAsync(IBootstrapPolicy policy, CancellationToken stopping)
    {
        while (true)
        {
            await Platform.Delay(ForeignClusterInterval, stopping).ConfigureAwait(false);
            foreach (SeedReply reply in await AskSeedsAsync(policy, stopping).ConfigureAwait(false))
            {
                if (reply.State is { ClusterId.Length: > 0 } state && state.ClusterId != context.ClusterId)
                    foreignClusters.Add(state.ClusterId, reply.Address);
            }
        }
    }

    /// <summary>
    /// Logs why no cluster has formed: whenever the reason changes, and again once the wait has lasted long enough to
    /// deserve a warning.
    /// </summary>
    private void ReportWaitReason(string reason)
    {
        _waitReason = reason;
        // Without WarnAfter, the wait is never overdue.
        bool isOverdue = Platform.TickCount - _createdAt >= context.Options.WarnAfter?.TotalMilliseconds;
        LogLevel level = isOverdue ? LogLevel.Warning : LogLevel.Information;
        if (_logged != (reason, level))
            context.Logger.Log(level, "No cluster yet: {Reason}", reason);

        _logged = (reason, level);
    }
}
