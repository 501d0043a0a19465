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
    private readonly List<string> _failures = [];

    /// <summary>For each node that could not be asked, the reason. Such a node may still run.</summary>
    public IReadOnlyList<string> Failures => _failures;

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
        _failures.Clear();
        List<string> voters = [];
        foreach (string address in Addresses)
        {
            if (QueryHealth(address) is not [var role and ("leader" or "follower"), var state, ..])
                continue;

            string? clusterId = QueryClusterId(address);
            if (clusterId is not null && clusterId != survivor.ClusterId)
                continue;

            string node = clusterId is null ? $"{address} (which needs a login to show its cluster)" : address;
            if (state == "ready")
                return $"{node} is a ready {role}";

            if (members.Members.Any(member => member.IsVoter && member.Address == address))
                voters.Add(node);
        }

        bool isMajority = 2 * voters.Count > members.Members.Count(member => member.IsVoter);
        return isMajority ? $"a majority of its voters answers, namely {string.Join(", ", voters)}" : null;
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

    /// <summary>Null if the node does not show it. INFO has it too, but the nodes' login may not run INFO.</summary>
    private string? QueryClusterId(string address)
    {
        try
        {
            RespReply reply = Call(address, _access, "RAFT.BOOTSTRAP");
            return reply.Items is [_, _, { Text: { Length: > 0 } clusterId }, ..] ? clusterId : null;
        }
        catch (Exception exception) when (exception is IOException or FormatException)
        {
            return null;
        }
    }

    private RespReply Call(string address, NodeAccess access, string command)
    {
        if (!HostPort.TryParse(address, out string host, out int port))
            throw new FormatException("expected host:port");

        using RespClient connection = access.Connect(host, port, options.Raft.ConnectionTimeout);
        return connection.Call(command);
    }
}
