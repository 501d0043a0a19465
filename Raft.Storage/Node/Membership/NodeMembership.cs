using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Testing;

namespace Raft.Storage.Node;

/// <summary>
/// Adapts a RaftNode to <see cref="ClusterMembership"/>, which bootstraps, joins and changes a cluster. This class
/// translates the node's options, stores its identity, starts Raft, and proposes configuration changes.
/// </summary>
internal sealed class NodeMembership : IMembershipHost, IDisposable
{
    private static readonly TimeSpan CommitPollInterval = TimeSpan.FromMilliseconds(2);

    // Nodes that are started together need a moment to find each other; only a longer wait deserves a warning.
    private static readonly TimeSpan WarningDelay = TimeSpan.FromSeconds(2);

    private readonly RaftNodeOptions _options;
    private readonly NodeMember _member;
    private readonly Action _startRaft;
    private readonly Func<Task> _readBarrier;

    /// <param name="options">The node's settings.</param>
    /// <param name="member">The node's replica.</param>
    /// <param name="network">The node's connections.</param>
    /// <param name="startRaft">Starts the replica, once its files have an identity.</param>
    /// <param name="readBarrier">Completes once this node has applied everything committed so far.</param>
    /// <param name="logger">Receives messages for the operator.</param>
    public NodeMembership(
        RaftNodeOptions options, NodeMember member, NodeNetwork network, Action startRaft, Func<Task> readBarrier,
        ILogger logger)
    {
        _options = options;
        _member = member;
        _startRaft = startRaft;
        _readBarrier = readBarrier;
        NodeMembershipProtocol protocol = new(network.Dialer, member, () => Cluster!);
        Cluster = new ClusterMembership(member.Replica, network.Mesh, this, protocol, Translate(options), logger);
        Cluster.PauseBeforeSteppingDown(member.Leadership.Work);
        member.MembershipHandler = protocol.AnswerAsync;
        member.CalledWithoutCluster = Cluster.OnCalled;
    }

    public ClusterMembership Cluster { get; }

    /// <summary>
    /// Computed from the replica's state, so the setter does nothing. The phase is never None, because a RaftNode
    /// without a cluster is always looking for one.
    /// </summary>
    public MembershipPhase Phase
    {
        get
        {
            if (!_member.Replica.IsStarted || _member.IsBootstrapping)
                return MembershipPhase.Joining;
            if (_member.Replica.Loop.IsInstallingSnapshot || _member.Replica.Digests.IsDiverged)
                return MembershipPhase.Loading;
            return MembershipPhase.Member;
        }
        set => _ = value;
    }

    public string Address => _options.Address;

    /// <summary>Whether this node, with an empty directory, would found a cluster without asking any other.</summary>
    public bool ListsOnlyItself => _options.Members.All(member => HostPort.AreSame(member, Address));

    private ReplicaFiles Files => _member.Replica.Files!;

    /// <summary>
    /// Starts Raft if the data directory belongs to a cluster member. If the files are damaged and the other members
    /// have a majority without this node, this method moves the files to a subdirectory instead. The node then joins
    /// again as a new member.
    /// </summary>
    /// <param name="isStateUntouched">Whether the state machine is still as it was before the first entry.</param>
    public void Resume(Func<bool> isStateUntouched)
    {
        ThrowIfWitnessRoleChanged();
        try
        {
            if (Files.IsMember)
                _startRaft();
        }
        catch (StorageException failure)
        {
            TimeSpan leaderStepsDownAfter = _options.Raft.ElectionTimeout + IdleHeartbeats.IntervalOf(_options);

            // A new member applies the cluster's data from the start, so it needs an untouched state machine.
            if (!isStateUntouched() || !Platform.Wait(Cluster.CanRejoinAsync(failure, leaderStepsDownAfter)))
                throw;

            Cluster.ArchiveDamagedNode();
            _member.Reopen();
        }

        Cluster.Prepare(); // decides whether formation is automatic, before the node listens
    }

    /// <summary>
    /// Runs until the node has bootstrapped or joined a cluster, or stops. Call it once the node listens.
    /// </summary>
    public async Task RunAsync()
    {
        try
        {
            if (Files.IsMember)
                await Cluster.VerifyIdentityAsync().ConfigureAwait(false);

            // If this node was restarted while it was bootstrapping a cluster, finish the bootstrap.
            if (Files.Identity.IsFounding)
                await CompleteBootstrapAsync().ConfigureAwait(false);

            Cluster.Start();
            await Cluster.Formation.ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            Fail(exception);
        }
    }

    public async Task<string> BootstrapAsync(string? clusterId)
    {
        await Platform.Yield(); // off the socket loop, because the start may save a large database
        if (ListsOnlyItself && _options.Transport is not MemoryNetwork.Port)
            await EnsureNobodyCallsAsync().ConfigureAwait(false);

        Files.IsWitness = false;
        Files.SaveIdentity(clusterId ?? Metadata.NewClusterId(), nodeId: 1, isFounding: true);
        _startRaft();
        await CompleteBootstrapAsync().ConfigureAwait(false);
        return Files.Identity.ClusterId;
    }

    public void EnterCluster(string clusterId, int nodeId)
    {
        Files.IsWitness = _options.Role == MemberRole.Witness;
        Files.SaveIdentity(clusterId, nodeId, isFounding: false);
        _startRaft();
    }

    public ProposeResult Propose(EntryProposal propose, Action<ProposalFate> done)
    {
        ProposeResult result = ProposeResult.NotLeader;
        EntryId entry = default;
        _member.Step(server =>
        {
            result = propose(server, out entry);
            server.Replicate();
        });
        if (result == ProposeResult.Accepted)
            _ = ReportCommitAsync(entry, done);

        return result;
    }

    /// <summary>
    /// Calls back with true once this node has applied everything committed so far, or with false if the wait fails.
    /// Returns false, without a callback, if no leader is known.
    /// </summary>
    public bool CatchUp(Action<bool> done)
    {
        if (_member.State.Leader == 0)
            return false;

        _ = ReportAsync();
        return true;

        async Task ReportAsync()
        {
            Task barrier = _readBarrier();
            await barrier.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            done(barrier.IsCompletedSuccessfully);
        }
    }

    public void Fail(Exception exception) => _member.Fail(exception);

    public void Dispose() => Cluster.Dispose();

    private async Task EnsureNobodyCallsAsync()
    {
        // The program's first call must not time out meanwhile.
        Task<string?> caller = Cluster.ListenForFormerMembersAsync(limit: _options.Timeout / 2);
        await Task.WhenAny(caller, Platform.Share(_member.Ended)).ConfigureAwait(false);
        if (_member.Ended.IsCompleted)
            throw new OperationCanceledException();

        if (await caller.ConfigureAwait(false) is { } cluster)
        {
            throw RaftUnavailableException.Permanent(
                $"This node has an empty directory, but members of cluster {cluster} expect one of theirs at "
                + $"{Address}. It founds no second cluster. To let it join theirs, add their addresses to "
                + $"{nameof(RaftNodeOptions.Members)}. For a new cluster, stop them first, or use another address.");
        }
    }

    private void ThrowIfWitnessRoleChanged()
    {
        if (Files.IsMember && Files.IsWitness != (_options.Role == MemberRole.Witness))
        {
            string finding = Files.IsWitness
                ? $"is the directory of a witness, according to its file '{ReplicaFiles.WitnessName}'"
                : $"is not the directory of a witness, or has lost its file '{ReplicaFiles.WitnessName}'";
            throw new StorageException(
                $"'{Files.Path}' {finding}, but {nameof(RaftNodeOptions.Role)} is {_options.Role}. "
                + "To change that, join with an empty directory.")
            {
                WayOut = Files.IsWitness ? $"If the file was copied from another node: {SurvivorRepair.WayOut}" : null,
            };
        }
    }

    private static MembershipOptions Translate(RaftNodeOptions options)
    {
        TimeSpan joinTimeout = options.Raft.ElectionTimeout * 4;
        return new MembershipOptions
        {
            // Each node may list the members in a different order. Sort them, so that all nodes agree on who
            // bootstraps: the node with the lowest address.
            Seeds = [.. options.Members.DefaultIfEmpty(options.Address).Distinct().Order(StringComparer.Ordinal)],
            ClusterName = options.ClusterName,
            Role = options.Role,
            RemoveDeadAfter = options.RemoveDeadAfter,
            PreferredLeader = options.PreferredLeader ?? "",
            ReplacesSlowLeader = options.ReplaceSlowLeader,
            JoinTimeout = joinTimeout > WarningDelay ? joinTimeout : WarningDelay,
            WarnAfter = WarningDelay,
            SettingNames = new SettingNames(Seeds: nameof(RaftNodeOptions.Members)),
        };
    }

    /// <summary>
    /// Writes the first configuration and waits for the other initial members to join. Until then no proposal is
    /// accepted, because this node would commit it alone, with a single copy on disk. A node that restarts meanwhile
    /// calls this method again.
    /// </summary>
    private async Task CompleteBootstrapAsync()
    {
        _member.Step(server =>
        {
            if (Files.Log!.Last.Index == 0)
                server.Bootstrap(Address);
        });
        await Cluster.WaitForSeedsAsync().ConfigureAwait(false);
        _member.Step(server =>
        {
            Files.MarkBootstrapComplete();
            _member.CompleteBootstrap(server);
        });
    }

    /// <summary>
    /// Calls back when the entry is committed, without waiting for it to be applied, so that a slow state machine does
    /// not delay membership changes.
    /// </summary>
    private async Task ReportCommitAsync(EntryId entry, Action<ProposalFate> done)
    {
        long deadline = Platform.TickCount + (long)Cluster.Options.RequestTimeout.TotalMilliseconds;
        ProposalFate? fate = _member.Inspect(FateOf, otherwise: ProposalFate.Unknown);
        while (fate is null && Platform.TickCount < deadline)
        {
            await Platform.Delay(CommitPollInterval).ConfigureAwait(false);
            fate = _member.Inspect(FateOf, otherwise: ProposalFate.Unknown);
        }

        done(fate ?? ProposalFate.Unknown);

        // Returns null while the outcome is still open. As long as the term is the entry's term, no other leader can
        // have overwritten the entry, so the commit index tells whether it is committed.
        ProposalFate? FateOf(RaftServer server)
        {
            if (server.Term != entry.Term)
                return ProposalFate.Unknown;
            if (server.Cursors.Committed >= entry.Index)
                return ProposalFate.Committed;
            if (server.Role != RaftRole.Leader)
                return ProposalFate.Unknown;
            return null;
        }
    }
}
