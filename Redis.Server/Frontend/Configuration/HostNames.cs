using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Resolves the host of an address.</summary>
internal static class HostNames
{
    /// <summary>All ip:port behind host:port, in a stable order; none if the name is not known.</summary>
    public static async Task<IReadOnlyList<string>> ResolveAsync(string address, CancellationToken cancellation)
    {
        if (Platform.Simulation is not null)
            return [address]; // simulated hosts have one address, their name

        (string host, int port) = HostPort.Parse(address);
        try
        {
            IPAddress[] found = await Dns.GetHostAddressesAsync(host, cancellation).ConfigureAwait(false);
            return [.. found.Select(one => Join($"{one}", port)).Distinct().Order(StringComparer.Ordinal)];
        }
        catch (Exception exception) when (exception is SocketException or ArgumentException)
        {
            return [];
        }
    }

    /// <summary>host:port, with an IPv6 host in brackets.</summary>
    public static string Join(string host, int port) => string.Create(CultureInfo.InvariantCulture,
        $"{(host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host)}:{port}");
}
