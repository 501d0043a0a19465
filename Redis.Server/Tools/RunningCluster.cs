using Raft.Core;
using Raft.Storage;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// Asks whether a stopped node's cluster runs without it. Recovering that node would then make a second cluster, which
/// the same clients reach.
/// </summary>
internal sealed class RunningCluster(ServerOptions options, Metadata survivor, ClusterConfiguration members)
{
    // A leader that has just lost its majority steps down within two election timeouts.
    private const int ElectionTimeouts = 3;

    private readonly NodeAccess _access = AccessOf(options);

    /// <summary>The seeds are included, because the survivor's list of members may be out of date.</summary>
    private IEnumerable<string> Addresses => members.Members.Select(member => member.Address)
        .Union(options.Raft.BootstrapName is { } name ? [name.Address] : options.Raft.Bootstrap)
        .Where(address => address != members.Find(survivor.NodeId)?.Address);

    /// <summary>Says what shows that the cluster runs; null if nothing does.</summary>
    public string? FindEvidence()
    {
        if (Ask() is null)
            return null;

        Platform.Sleep(ElectionTimeouts * options.Raft.ElectionTimeout);
        return Ask();
    }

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

    private string? Ask()
    {
        List<string> voters = [];
        foreach (string address in Addresses)
        {
            string[] health = QueryHealth(address).Split(' ');
            if (health is [var role, "ready"])
                return $"{address} is a ready {role}";

            bool isVoter = members.Members.Any(member => member.IsVoter && member.Address == address);
            if (isVoter && health[0] is "leader" or "follower")
                voters.Add(address);
        }

        bool isMajority = 2 * voters.Count > members.Members.Count(member => member.IsVoter);
        return isMajority ? $"a majority of its voters answers ({string.Join(", ", voters)})" : null;
    }

    /// <summary>
    /// The reply to RAFT.HEALTH, which needs no login; empty unless a node of this cluster answers. A node that refuses
    /// the login does not show its cluster, and is presumed to be in this one.
    /// </summary>
    private string QueryHealth(string address)
    {
        if (!HostPort.TryParse(address, out string host, out int port))
            return "";

        TimeSpan timeout = options.Raft.ConnectionTimeout;
        try
        {
            using RespClient connection = (_access with { Password = "" }).Connect(host, port, timeout);
            string health = connection.Call("RAFT.HEALTH").Text;
            string? clusterId = RaftInfo.Query(host, port, timeout, _access)?.Field("raft_dbid");
            return clusterId is null || clusterId == survivor.ClusterId ? health : "";
        }
        catch (Exception exception) when (exception is IOException or FormatException)
        {
            return "";
        }
    }
}
