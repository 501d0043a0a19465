using Raft.Core;
using Raft.Storage;
using Raft.Storage.Membership;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// Asks whether a stopped node's cluster runs without it, would run with it, or has been recovered already. Recovering
/// that node would then lose writes, or make a second cluster that the same clients reach.
/// </summary>
/// <param name="options">The node's options.</param>
/// <param name="survivor">Its identity.</param>
/// <param name="members">The members in its log.</param>
/// <param name="couldServe">Whether the node could serve if it were started. It may be slow to find that out.</param>
internal sealed class RunningCluster(
    ServerOptions options, Metadata survivor, ClusterConfiguration members, Lazy<bool> couldServe)
{
    private readonly NodeAccess _access = AccessOf(options);
    private readonly List<Peer> _peers = [];
    private readonly List<string> _failures = [];

    /// <summary>What each node that has answered is.</summary>
    public IReadOnlyList<string> Answers => [.. _peers.Select(Describe)];

    /// <summary>For each node that could not be asked, the reason. Such a node may still run.</summary>
    public IReadOnlyList<string> Failures => _failures;

    /// <summary>The seeds are included, because the survivor's list of members may be out of date.</summary>
    private IEnumerable<string> Addresses => members.Members.Select(member => member.Address)
        .Union(options.Raft.BootstrapName is { } name ? [name.Address] : options.Raft.Bootstrap)
        .Where(address => address != members.Find(survivor.NodeId)?.Address);

    /// <summary>Says why the node must not be recovered, and what to do instead; null if it may be.</summary>
    public string? FindRefusal()
    {
        AskAll();
        if (Judge() is null)
            return null;

        Platform.Sleep(SurveyRule.ElectionTimeouts * options.Raft.ElectionTimeout);
        AskAll();
        return Judge();
    }

    private static string RunsWithoutThisNode(string evidence) => $"""
        The cluster runs without this node: {evidence}.
        Start this node. If you must replace it, keep its files until you have checked the cluster's data.
        To give up the others' data, stop them first. If they belong to another cluster, add --force.
        To make a separate cluster from a copy of a node's directory, add --force and another --raft.addr.
        """;

    private static string NeedsThisNode(string voters) => $"""
        This node would make a majority with {voters}, so start it instead. That loses no write.
        If it does not start, or if the cluster still elects no leader, add --force.
        """;

    private static string WasReplaced(string evidence) => $"""
        An earlier recovery has probably replaced this node's cluster: {evidence}.
        Let this node join that cluster with an empty directory, and keep its files until you have checked the data.
        To give up that cluster's data, stop it first. To run both clusters, add --force.
        """;

    private static string NamesOf(IEnumerable<Peer> peers) => string.Join(", ", peers.Select(peer => peer.Label));

    private static NodeAccess AccessOf(ServerOptions options)
    {
        (string user, string password) = options.PeerCredentials ?? ("", "");
        try
        {
            return new NodeAccess(user, password, options.PeersUseTls ? TlsSettings.Load(options).ClientTo : null);
        }
        catch (FormatException)
        {
            return new NodeAccess(user, password, Tls: null); // a missing certificate must not prevent a recovery
        }
    }

    private void AskAll()
    {
        _peers.Clear();
        _failures.Clear();
        foreach (string address in Addresses)
        {
            if (QueryHealth(address) is { Length: > 0 } health)
                _peers.Add(new Peer(address, health, QueryIdentity(address)));
        }
    }

    private string? Judge()
    {
        Peer[] own = [.. _peers.Where(IsOfThisCluster)];
        SurveyAnswer[] answers = [.. own.Select(peer => new SurveyAnswer(peer.Address, peer.IsReady, IsFit(peer)))];
        SurveyVerdict verdict = SurveyRule.Decide(members, answers, survivor.NodeId);
        if (verdict != SurveyVerdict.Lost && Array.Find(own, peer => peer.IsReady) is { } ready)
            return RunsWithoutThisNode($"{ready.Label} is a ready {ready.Role}");

        if (verdict == SurveyVerdict.HasMajority)
            return RunsWithoutThisNode($"a majority of its voters answers, namely {NamesOf(own.Where(IsVoter))}");

        // A recovery changes the id and keeps the name. Two clusters without names are not known to be related.
        if (_peers.Find(peer => peer.IsReady && HasSameName(peer)) is { } successor)
            return WasReplaced(Describe(successor));

        bool shouldStart = verdict == SurveyVerdict.NeedsThisNode && couldServe.Value;
        return shouldStart ? NeedsThisNode(NamesOf(own.Where(IsFit))) : null;
    }

    /// <summary>A member that does not show its cluster is taken for one of this cluster.</summary>
    private bool IsOfThisCluster(Peer peer) =>
        peer.IsMember && (peer.ClusterId ?? survivor.ClusterId) == survivor.ClusterId;

    private bool HasSameName(Peer peer) => peer.ClusterName.Length > 0 && peer.ClusterName == options.Raft.ClusterName;

    private bool IsVoter(Peer peer) => members.Members.Any(member => member.IsVoter && member.Address == peer.Address);

    private bool IsFit(Peer peer) => IsVoter(peer) && !peer.IsHeld && !peer.IsDiverged;

    private string Describe(Peer peer)
    {
        if (!peer.IsMember)
            return $"{peer.Address} has no cluster";

        string name = peer.ClusterName.Length > 0 ? $" ({peer.ClusterName})" : "";
        string cluster = peer.ClusterId is null ? ""
            : IsOfThisCluster(peer) ? " of this cluster"
            : $" of another cluster, {peer.ClusterId}{name}";
        string reason = peer.IsDiverged ? "its data differs" : peer.Health[^1];
        return peer.IsReady
            ? $"{peer.Label} is a ready {peer.Role}{cluster}"
            : $"{peer.Label} is a {peer.Role}{cluster}, but not ready: {reason}";
    }

    /// <summary>The words of the reply to RAFT.HEALTH, which needs no login; none if the request fails.</summary>
    private string[] QueryHealth(string address)
    {
        try
        {
            RespReply reply = Call(address, _access with { Password = "" }, "RAFT.HEALTH");
            return reply.IsError ? throw new NodeRefusalException(address, reply.Text) : reply.Text.Split(' ');
        }
        catch (Exception exception) when (exception is IOException or FormatException)
        {
            bool namesNode = exception.Message.Contains(address, StringComparison.Ordinal);
            _failures.Add(namesNode ? exception.Message : $"{address}: {exception.Message}");
            return [];
        }
    }

    /// <summary>
    /// The reply to RAFT.BOOTSTRAP; empty if the node refuses it. INFO has the same facts, but the nodes' login may not
    /// run INFO.
    /// </summary>
    private string[] QueryIdentity(string address)
    {
        try
        {
            return [.. Call(address, _access, "RAFT.BOOTSTRAP").Items.Select(item => item.Text)];
        }
        catch (Exception exception) when (exception is IOException or FormatException)
        {
            return [];
        }
    }

    private RespReply Call(string address, NodeAccess access, string command)
    {
        if (!HostPort.TryParse(address, out string host, out int port))
            throw new FormatException("expected host:port");

        using RespClient connection = access.Connect(host, port, options.Raft.ConnectionTimeout);
        return connection.Call(command);
    }

    /// <summary>A node that has answered, with its replies to RAFT.HEALTH and RAFT.BOOTSTRAP.</summary>
    private sealed record Peer(string Address, string[] Health, string[] Identity)
    {
        public string Role => Health[0];

        public bool IsMember => Role is "leader" or "follower";

        /// <summary>A follower is ready only while it has a leader.</summary>
        public bool IsReady => Health is [_, "ready"];

        public bool IsHeld => Health is [_, _, "held"];

        public string? ClusterId => Identity is [_, _, { Length: > 0 } id, ..] ? id : null;

        public string ClusterName => Identity is [_, _, _, _, var name, ..] ? name : "";

        public bool IsDiverged => Identity is [_, _, _, _, _, BootstrapCommand.Diverged, ..];

        public string Label => ClusterId is null ? $"{Address} (which needs a login to show its cluster)" : Address;
    }
}
