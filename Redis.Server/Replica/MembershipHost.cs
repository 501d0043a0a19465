using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// Connects Raft.Storage's <see cref="ClusterMembership"/>, which bootstraps and joins clusters, to the server's
/// options and life cycle.
/// </summary>
internal sealed class MembershipHost(RaftHost host, ServerOptions options, VoterMemoryCheck memory) : IMembershipHost
{
    /// <summary>The names of the server's options and commands, which the library quotes in its messages.</summary>
    private static readonly SettingNames ServerSettingNames = new(
        "raft.bootstrap", "raft.addr", "raft.cluster-name", "raft.id", "raft.remove-dead-after", "RAFT.NODE REMOVE",
        "RAFT.CLUSTER JOIN");

    public MembershipPhase Phase
    {
        get => host.Status.State switch
        {
            NodeState.Uninitialized => MembershipPhase.None,
            NodeState.Joining => MembershipPhase.Joining,
            NodeState.Loading => MembershipPhase.Loading,
            _ => MembershipPhase.Member,
        };

        // The library sets the phase only before this node is a member.
        set => host.Status.State = value == MembershipPhase.Joining ? NodeState.Joining : NodeState.Uninitialized;
    }

    public string Address => options.AdvertisedAddress;

    /// <summary>Translates the current values of the server's options.</summary>
    public static MembershipOptions OptionsFrom(RaftSection raft) => new()
    {
        Seeds = raft.BootstrapName is { } name ? [name.Address] : raft.Bootstrap,
        ExpectedNodes = raft.BootstrapName?.Count ?? 0,
        ClusterName = raft.ClusterName,
        NodeId = raft.Id,
        HasFixedAddress = raft.Address.Length > 0,
        RemoveDeadAfter = raft.RemoveDeadAfter,
        PreferredLeader = raft.PreferredLeader,
        ReplacesSlowLeader = raft.ReplaceSlowLeader,
        MaxLogBytes = raft.BaseLogLimit,
        ConnectTimeout = raft.ConnectionTimeout,
        RequestTimeout = raft.ForwardingTimeout,
        ResponseTimeout = raft.ResponseTimeout,
        JoinTimeout = raft.JoinTimeout,
        SettingNames = ServerSettingNames,
    };

    public Task<string> BootstrapAsync(string? clusterId) => host.Startup.InitAsync(clusterId);

    /// <summary>After a join: stores the identity that the leader has assigned, and starts Raft.</summary>
    public void EnterCluster(string clusterId, int nodeId)
    {
        // A node that joins adopts the group's options, instead of imposing those of its own file.
        host.GroupOptions.Origin = MemberOrigin.Joined;
        host.Startup.BecomeMember(clusterId, nodeId);
    }

    /// <summary>Returns a refusal if these future voters lack the memory for the data; otherwise null.</summary>
    public Task<string?> CheckVotersAsync(IReadOnlyList<Member> voters) => memory.RunAsync(voters);

    public ProposeResult Propose(EntryProposal propose, Action<ProposalFate> done) =>
        host.Consensus.Propose(propose, done);

    /// <summary>
    /// A read barrier: calls back with true once everything committed so far is applied here, or with false if the wait
    /// fails. Returns false, without calling back, if no leader is known.
    /// </summary>
    /// <summary>A lone node is ready only once it demands the passwords of its edited files.</summary>
    public bool CatchUp(Action<bool> done) =>
        host.Consensus.TryBegin(hasPassed => done(hasPassed && !host.AwaitsOwnEdit()));

    public void Fail(Exception exception) => host.Fail(exception);
}
