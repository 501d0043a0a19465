using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Info;

/// <summary>
/// The roles that a Redis Sentinel is shown when the members appear as standalone servers to all other clients. It
/// must know them as one master with replicas, or it cannot fail over when that master dies.
/// </summary>
/// <remarks>
/// Any member serves the Sentinel's clients, so the master is the member that the Sentinel has chosen, and need not be
/// the leader. If the Raft roles were shown, each election would make the Sentinel take its master for down. It would
/// then promote some replica, even a plain Redis, or name no master at all if none may be promoted.
/// </remarks>
internal sealed class SentinelView(IGroupView group, ReportedRole role, SentinelClient sentinel, string localAddress,
    Func<int, string, string?> announce)
{
    private readonly GroupMembers _members = group.Members;

    /// <summary>The other members that are connected and responding.</summary>
    public IEnumerable<Member> LiveMembers => _members.LeaderFirst.Where(member =>
        member.Id != _members.Self && group.IsConnected(member.Id) && !group.IsSilent(member.Id));

    /// <summary>Whether the Sentinel takes any member for the master, or has just promoted this one.</summary>
    public bool HasChosenMember => sentinel.HasPromotedNode || IsOwnAddress(sentinel.Master)
        || _members.LeaderFirst.Any(member => IsAddressOf(member, sentinel.Master));

    /// <summary>The host:port by which the Sentinel shall know a member; null until that is known.</summary>
    public string? AddressOf(Member member) => announce(member.Id, group.NumericAddressOf(member));

    /// <summary>
    /// The host:port whose replica this node claims to be; empty if it knows no leader, and null if it is the master.
    /// </summary>
    public string? FindMaster()
    {
        string named = sentinel.Master;
        bool isChosen = sentinel.HasPromotedNode || IsOwnAddress(named);
        if (isChosen && role.ServesWrites)
            return null;

        if (!isChosen && LiveMembers.Any(member => IsAddressOf(member, named)))
            return named;

        // The Sentinel has chosen no member that can serve, so it gets the Raft roles.
        if (!group.IsFollower)
            return null;
        return _members.Leader is { } leader ? AddressOf(leader) ?? group.NumericAddressOf(leader) : "";
    }

    private bool IsAddressOf(Member member, string address) => group.IsAddressOf(member, address)
        || (AddressOf(member) is { } announced && HostPort.AreSame(announced, address));

    private bool IsOwnAddress(string address) =>
        HostPort.AreSame(address, announce(group.Self.NodeId, localAddress) ?? localAddress)
        || _members.LeaderFirst.Any(member => member.Id == _members.Self && IsAddressOf(member, address));
}
