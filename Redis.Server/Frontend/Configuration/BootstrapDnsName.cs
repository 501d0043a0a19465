using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// The DNS form of raft.bootstrap, such as tasks.server:6379/3: a name that resolves to all nodes, as container engines
/// provide, and the number of nodes required to bootstrap the cluster.
/// </summary>
internal sealed record BootstrapDnsName(string Host, int Port, int Count)
{
    /// <summary>The DNS name and port as host:port.</summary>
    public string Address => string.Create(
        CultureInfo.InvariantCulture, $"{(Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]" : Host)}:{Port}");

    /// <summary>Parses host:port/count. Returns null for any other form, such as a plain host:port.</summary>
    public static BootstrapDnsName? Parse(string text)
    {
        if (text.Split('/') is not [var address, var count])
            return null;
        if (!HostPort.TryParse(address, out string host, out int port))
            return null;
        if (!int.TryParse(count, NumberStyles.None, CultureInfo.InvariantCulture, out int nodes) || nodes <= 0)
            return null;
        return new BootstrapDnsName(host, port, nodes);
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Address}/{Count}");
}
