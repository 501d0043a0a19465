using System.Text;

namespace Redis.Server.Modules.Sentinel;

/// <summary>
/// The cluster as a Redis Sentinel would describe it. The leader is the master. During an election, the previous leader
/// is still reported as the master, but marked as down. No monitoring processes are needed, because each node knows the
/// leader. Apply thread only.
/// </summary>
internal sealed class SentinelView(
    IGroupView group, ServerOptions options, Channels clientChannels)
{
    private const string DefaultName = "mymaster";
    private const int MaxNames = 16;

    // Without sentinel-name any name is accepted, and events are published under each name that a client has used.
    private readonly List<string> _names = [DefaultName];
    private Raft.Core.Member? _announcedMaster;

    // A node that has just joined learns the leader's id before it learns the members.
    private int _lastLeaderId;

    // Whether the master has been announced as down, and no leader has been announced since.
    private bool _isDown;

    /// <summary>Formats a member as "host port", with the port that a subscriber can use.</summary>
    private delegate string EndpointFormat(Raft.Core.Member member);

    /// <summary>The pub/sub channels of sentinel-port.</summary>
    public Channels Channels { get; } = new();

    /// <summary>The master names under which the cluster is reported.</summary>
    public IReadOnlyList<string> Names => options.Sentinel.Name.Length > 0 ? [options.Sentinel.Name] : _names;

    public GroupMembers Group => group.Members;

    /// <summary>The current or most recent leader; null before the first election.</summary>
    public Raft.Core.Member? Master => Group.Leader ?? PreviousMaster;

    /// <summary>
    /// Whether this node reports a master to clients. It stops doing so after a long outage, because client libraries
    /// trust the first Sentinel that names a master.
    /// </summary>
    public bool ReportsMaster => Master is not null && !group.Is(NodeCondition.Expired);

    public int Majority => Raft.Storage.Majority.Of(Group.LeaderFirst.Count(member => member.IsVoter));

    private Raft.Core.Member? PreviousMaster =>
        _announcedMaster ?? Group.LeaderFirst.FirstOrDefault(member => member.Id == _lastLeaderId);

    /// <summary>
    /// Whether a master name refers to this cluster. If sentinel-name is not set, every name does, and the name is
    /// remembered for publishing events. False unless <see cref="ReportsMaster"/>.
    /// </summary>
    public bool TryAcceptName(string name)
    {
        if (!ReportsMaster)
            return false;

        if (options.Sentinel.Name.Length == 0 && _names.Count < MaxNames && !_names.Contains(name))
            _names.Add(name);

        return options.Sentinel.Name.Length == 0 || name == options.Sentinel.Name;
    }

    /// <summary>Whether a member is this node, or is connected to it and not silent.</summary>
    public bool IsReachable(Raft.Core.Member member) =>
        member.Id == group.Self.NodeId || (group.IsConnected(member.Id) && !group.IsSilent(member.Id));

    /// <summary>
    /// Returns a member's Sentinel address. It assumes that sentinel-port minus port is the same on all nodes.
    /// </summary>
    public (string Host, int Port) SentinelOf(Raft.Core.Member member)
    {
        (string address, int port) = HostPort.Parse(member.Address);
        return (address, port + options.Sentinel.Port - HostPort.Parse(options.AdvertisedAddress).Port);
    }

    /// <summary>Publishes the events with which Sentinel announces an outage or a failover.</summary>
    /// <param name="leaderId">The new leader, or 0 if there is none.</param>
    public void OnLeaderChanged(int leaderId)
    {
        Affinity.Require(ThreadRole.Apply);
        Raft.Core.Member? previous = PreviousMaster;
        if (leaderId != 0)
            _lastLeaderId = leaderId;

        if (Group.Leader is { } leader)
            AnnounceLeader(leader, previous);
        else if (previous is not null && !_isDown)
            AnnounceDown(previous);
    }

    private void AnnounceDown(Raft.Core.Member master)
    {
        _isDown = true;
        Publish("+sdown", (name, endpoint) => $"master {name} {endpoint(master)}");
        Publish("+odown", (name, endpoint) => $"master {name} {endpoint(master)} #quorum {Majority}/{Majority}");
    }

    private void AnnounceLeader(Raft.Core.Member leader, Raft.Core.Member? previous)
    {
        _announcedMaster = leader;
        if (previous is not null && previous.Address != leader.Address)
        {
            Publish("+switch-master", (name, endpoint) => $"{name} {endpoint(previous)} {endpoint(leader)}");
            Publish("+slave", (name, endpoint) =>
                $"slave {endpoint(previous).Replace(' ', ':')} {endpoint(previous)} @ {name} {endpoint(leader)}");
        }
        else if (_isDown)
        {
            Publish("-sdown", (name, endpoint) => $"master {name} {endpoint(leader)}");
            Publish("-odown", (name, endpoint) => $"master {name} {endpoint(leader)}");
        }

        // A message on this channel makes StackExchange.Redis check the roles of its servers again.
        if (_isDown || previous?.Address != leader.Address)
            PublishToClients(ReportedRole.StackExchangeChannel, endpoint => endpoint(leader).Replace(' ', ':'));

        _isDown = false;
    }

    /// <summary>
    /// Publishes an event under each master name, on sentinel-port and on the client ports. <paramref name="details"/>
    /// builds the message from the master name and a function that formats a member as "host port".
    /// </summary>
    private void Publish(string eventName, Func<string, EndpointFormat, string> details)
    {
        byte[] channel = Encoding.ASCII.GetBytes(eventName);
        foreach (string name in Names)
        {
            // Announce the members' non-TLS ports, because sentinel-port normally does not use TLS. The exception is a
            // node that has only TLS ports, and on such a node withTls makes no difference.
            string message = details(name, member => Endpoint(member, withTls: false));
            Channels.Publish(channel, Encoding.UTF8.GetBytes(message));
            PublishToClients(channel, endpoint => details(name, endpoint));
        }
    }

    /// <summary>Publishes on the client ports. Each subscriber gets the port that matches its use of TLS.</summary>
    private void PublishToClients(byte[] channel, Func<EndpointFormat, string> details)
    {
        bool hasBoth = ClientPorts.HasPlainAndTls(options);
        bool[] tlsModes = hasBoth ? [false, true] : [false];
        foreach (bool withTls in tlsModes)
        {
            byte[] message = Encoding.UTF8.GetBytes(details(member => Endpoint(member, withTls)));
            clientChannels.PublishServerEvent(
                channel, message, hasBoth ? subscriber => subscriber.UsesTls == withTls : null);
        }
    }

    private string Endpoint(Raft.Core.Member member, bool withTls)
    {
        (string host, int port) = ClientPorts.EndpointOf(member.Address, options, withTls);
        return $"{host} {port}";
    }
}
