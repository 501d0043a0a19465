using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The cluster into which a Redis moves. It is reached through its leader, which may change.</summary>
internal sealed class TargetCluster(string node, NodeAccess access) : IDisposable
{
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    // An address that has not answered as a member is probed again after this time, because it may have been slow.
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromSeconds(5);

    // Earlier releases can neither void a promotion nor keep a fence against a Sentinel.
    private static readonly Version NeededRelease = new(0, 16, 0);

    private readonly RemoteServer _given = new(node, access);
    private readonly LeaderLink _link = new(access, [node]) { ReplyTimeout = TimeSpan.FromSeconds(5) };

    // The node ids that unknown addresses have reported, and when; null for a server that is no member.
    private readonly Dictionary<string, (string? Id, long At)> _probed = [];
    private RaftInfo? _latest;

    /// <summary>The leader's INFO, as of the last <see cref="Refresh"/>.</summary>
    public RaftInfo Latest => _latest ?? Refresh();

    public bool UsesTls => access.Tls is not null;

    public NodeAccess Access => access;

    /// <summary>A single node is reached as the user has named it, whatever address it advertises.</summary>
    public RemoteServer Leader => Latest.Members.Count == 0 ? _given : _given.At(Latest.Field("raft_address"));

    /// <summary>Whether <see cref="Withdraw"/> has marked the cluster's data as a copy that nobody may use.</summary>
    public bool IsWithdrawn => Option("replica-priority") == "0" && Option("replica-announced") == "no";

    /// <summary>Finds the leader, and returns its INFO once it has applied all that is committed.</summary>
    public RaftInfo Refresh()
    {
        if (_latest is null)
            Learn(QueryGivenNode());

        _latest = _link.Find<RaftInfo>(minAttempts: 1, connection =>
        {
            // INFO does not wait for the log, but a read does.
            RespReply read = connection.Call("DBSIZE");
            RaftInfo info = new(connection.Call("INFO", "raft", "replication", "keyspace", "memory").Text);
            string? leader = info.Members.FirstOrDefault(member => member.Id == $"{info.LeaderId}")?.Address;
            string failure = read.IsError ? $"{_link.Address} answers: {read.Text}" : $"{_link.Address} does not lead";
            return (Result: info.IsLeader && !read.IsError ? info : null, failure, leader);
        });
        Learn(_latest);
        return _latest;
    }

    /// <summary>The leader, and the members that answer it now.</summary>
    public IReadOnlyList<RemoteServer> FindNodes()
    {
        IEnumerable<RaftMember> others = Refresh().Members.Where(member => member.Answers);
        return [Leader, .. others.Select(member => _given.At(member.Address))];
    }

    /// <summary>Names the nodes whose release is too old, or returns null. Any of them may come to lead.</summary>
    public string? FindOutdatedNodes()
    {
        string nodes = string.Join(", ", FindNodes().Where(one => ReleaseOf(one) < NeededRelease));
        return nodes.Length == 0 ? null : $"upgrade these nodes to release {NeededRelease} or later: {nodes}";

        static Version ReleaseOf(RemoteServer one) =>
            Version.TryParse(one.Info("server").Field("redis_on_raft_version").Split('-')[0], out Version? release)
                ? release : new Version();
    }

    /// <summary>The plain replicas of all nodes.</summary>
    public IEnumerable<string> FindFedReplicas() =>
        FindNodes().SelectMany(one => one.Info("replication").Replicas).Where(address => !Includes(address));

    /// <summary>The leader's address for the old servers, and for Sentinels, which resolve no names.</summary>
    public string FindAnnouncedLeader()
    {
        Refresh();
        string address = RemoteServer.Resolve(Leader.Address).FirstOrDefault(Leader.Address);
        return AnnouncedAddress.Of(address, Leader.Option("replica-announce-ip") ?? "",
            InfoFields.ParseNumber(Leader.Option("replica-announce-port")));
    }

    public int CountGroups() => ClusterMap.Discover(access, _link.Addresses).Count;

    /// <summary>Sends an idempotent request to the leader, and throws if the reply is an error.</summary>
    public RespReply Require(params IReadOnlyList<string> words)
    {
        RespReply reply = _link.Call(words);
        return reply.IsError ? throw new IOException($"the cluster refuses {words[0]}: {reply.Text}") : reply;
    }

    public string Option(string name) => Require("CONFIG", "GET", name).Items is [_, var value] ? value.Text : "";

    /// <summary>Sets whether the Sentinels may promote a node.</summary>
    public void SetEligible(bool isEligible) => Require("CONFIG", "SET", "replica-priority", isEligible ? "1" : "0");

    /// <summary>Keeps the Sentinels from promoting a node, and from sending readers to it.</summary>
    public void Withdraw() => Require("CONFIG", "SET", "replica-priority", "0", "replica-announced", "no");

    /// <summary>Lets the Sentinels list the nodes as replicas, and so send readers to them.</summary>
    public void Announce() => Require("CONFIG", "SET", "replica-announced", "yes");

    /// <summary>INFO raft of the node that led last, or of the given one. It does not search for a leader.</summary>
    public RaftInfo? Peek(TimeSpan timeout)
    {
        (string host, int port) = HostPort.Parse(_latest is null ? node : Leader.Address);
        return RaftInfo.Query(host, port, timeout, access);
    }

    public bool Includes(string address) => IdAt(address) is not null;

    public bool IsLeaderAt(string address) => IdAt(address) == $"{Latest.NodeId}";

    public void Dispose() => _link.Dispose();

    /// <summary>Fails at once for a wrong address or login, which the search for a leader would retry.</summary>
    private RaftInfo QueryGivenNode()
    {
        RaftInfo info = _given.Info("raft");
        if (info.State.Length == 0)
            throw new NotANodeException(node);

        return info.IsUninitialized ? throw new IOException($"{node} is not a member of a cluster yet") : info;
    }

    private void Learn(RaftInfo info) =>
        _link.Addresses = [.. MembersIn(info).Select(member => member.Address).Prepend(node).Distinct()];

    private static IEnumerable<(string Id, string Address)> MembersIn(RaftInfo info) => info.Members
        .Select(member => (member.Id, member.Address)).Prepend(($"{info.NodeId}", info.Field("raft_address")));

    /// <summary>Redis and its Sentinels know a node by the IP address from which it has connected.</summary>
    private string? IdAt(string address)
    {
        foreach ((string id, string advertised) in MembersIn(Latest))
        {
            if (RemoteServer.AreSame(advertised, address))
                return id;
        }

        bool isKnown = _probed.TryGetValue(address, out (string? Id, long At) probed)
            && (probed.Id is not null || Platform.ElapsedSince(probed.At) < ProbeInterval);
        if (!isKnown)
            _probed[address] = probed = (Probe(address), Platform.Timestamp);

        return probed.Id;
    }

    private string? Probe(string address)
    {
        // Only a node gets the cluster's password.
        if (!access.QueryHealth(address, ProbeTimeout).Answers)
            return null;

        (string host, int port) = HostPort.Parse(address);
        RaftInfo? info = RaftInfo.Query(host, port, ProbeTimeout, access);
        return info?.Field("raft_dbid") == Latest.Field("raft_dbid") ? $"{info.NodeId}" : null;
    }
}
