using System.Text;
using Raft.Storage;

namespace Redis.Server.Modules.Sentinel;

/// <summary>
/// The cluster as a Redis Sentinel would describe it: the leader is the master; during an election the last leader is,
/// and it is down. There are no processes that watch it, because each node knows who leads. Application's turn only.
/// </summary>
internal sealed class SentinelView(
    IConsensus consensus, PeerMesh mesh, NodeIdentity self, ServerOptions options, Channels channels)
{
    private const string UsualName = "mymaster";
    private const int MostNames = 16;

    // Without sentinel-name any name will do, and each client gets news under the name that it has asked for.
    private readonly List<string> _names = [UsualName];
    private Raft.Core.Member? _master;
    private int _lastLeader; // kept apart, because a node that has just joined knows the leader before the members
    private bool _isDown;

    /// <summary>Subscribers on sentinel-port.</summary>
    public Channels Channels { get; } = new();

    /// <summary>The names of the cluster.</summary>
    public IReadOnlyList<string> Names => options.Sentinel.Name.Length > 0 ? [options.Sentinel.Name] : _names;

    public GroupView Group => GroupView.Of(consensus, self);

    /// <summary>The leader, or the last one; null before there was any.</summary>
    public Raft.Core.Member? Master => Group.Leader ?? Last;

    public int Majority => (Group.LeaderFirst.Count(member => member.IsVoter) / 2) + 1;

    private Raft.Core.Member? Last => _master ?? Group.LeaderFirst.FirstOrDefault(member => member.Id == _lastLeader);

    /// <summary>Whether a name means this cluster: any does, unless sentinel-name gives one.</summary>
    public bool Knows(string name)
    {
        if (Master is null)
            return false;

        if (options.Sentinel.Name.Length == 0 && _names.Count < MostNames && !_names.Contains(name))
            _names.Add(name);

        return options.Sentinel.Name.Length == 0 || name == options.Sentinel.Name;
    }

    /// <summary>Whether this node has a connection to a member.</summary>
    public bool Reaches(Raft.Core.Member member) =>
        member.Id == self.NodeId || mesh.IsConnected(member.Id);

    /// <summary>
    /// A member's sentinel-port, which is as far from its port as this node's is. As a Sentinel it answers on every
    /// client port, but clients of sentinel-port get that one.
    /// </summary>
    public (string Host, int Port) SentinelOf(Raft.Core.Member member)
    {
        (string address, int port) = HostPort.Parse(member.Address);
        return (address, port + options.Sentinel.Port - HostPort.Parse(options.AdvertisedAddress).Port);
    }

    /// <summary>Tells subscribers of a new leader, in Sentinel's words.</summary>
    /// <param name="leaderId">Who leads now; 0: nobody.</param>
    public void OnLeaderChanged(int leaderId)
    {
        Raft.Core.Member? before = Last;
        _lastLeader = leaderId != 0 ? leaderId : _lastLeader;
        if (Group.Leader is not { } leader)
        {
            if (before is not null && !_isDown)
            {
                _isDown = true;
                Tell("+sdown", (name, at) => $"master {name} {at(before)}");
                Tell("+odown", (name, at) => $"master {name} {at(before)} #quorum {Majority}/{Majority}");
            }

            return;
        }

        _master = leader;
        if (before is not null && before.Address != leader.Address)
        {
            Tell("+switch-master", (name, at) => $"{name} {at(before)} {at(leader)}");
            Tell("+slave", (name, at) =>
                $"slave {at(before).Replace(' ', ':')} {at(before)} @ {name} {at(leader)}");
        }
        else if (_isDown)
        {
            Tell("-sdown", (name, at) => $"master {name} {at(leader)}");
            Tell("-odown", (name, at) => $"master {name} {at(leader)}");
        }

        if (_isDown || before?.Address != leader.Address)
            TellClients(ReportedRole.StackExchangeChannel, at => at(leader).Replace(' ', ':'));

        _isDown = false;
    }

    private void Tell(string what, Func<string, Func<Raft.Core.Member, string>, string> details)
    {
        byte[] channel = Encoding.ASCII.GetBytes(what);
        foreach (string name in Names)
        {
            // beside a port without TLS, sentinel-port has none either
            Channels.Publish(channel, Encoding.UTF8.GetBytes(details(name, member => PlaceOf(member, withTls: false))));
            TellClients(channel, at => details(name, at));
        }
    }

    /// <summary>Subscribers on the client ports hear of the ports that they speak to.</summary>
    private void TellClients(byte[] channel, Func<Func<Raft.Core.Member, string>, string> details)
    {
        bool hasBoth = ClientPorts.HasBoth(options);
        foreach (bool withTls in hasBoth ? (bool[])[false, true] : [false])
        {
            byte[] message = Encoding.UTF8.GetBytes(details(member => PlaceOf(member, withTls)));
            channels.PublishNews(channel, message, hasBoth ? subscriber => subscriber.UsesTls == withTls : null);
        }
    }

    private string PlaceOf(Raft.Core.Member member, bool withTls)
    {
        (string host, int port) = ClientPorts.PlaceOf(member.Address, options, withTls);
        return $"{host} {port}";
    }
}
