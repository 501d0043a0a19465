using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Resolves and formats host:port addresses.</summary>
internal static class HostNames
{
    /// <summary>
    /// Resolves host:port to all its ip:port addresses, sorted. Returns none if the name does not resolve.
    /// </summary>
    public static async Task<IReadOnlyList<string>> ResolveAsync(string address, CancellationToken cancellation)
    {
        if (Platform.IsSimulated)
            return [address]; // a simulated host's name is its only address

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

    /// <summary>Formats host:port, with brackets around an IPv6 host.</summary>
    public static string Join(string host, int port) => string.Create(CultureInfo.InvariantCulture,
        $"{(host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host)}:{port}");
}
