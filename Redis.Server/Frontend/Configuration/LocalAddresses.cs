using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;

namespace Redis.Server.Frontend.Configuration;

/// <summary>Finds and classifies the IP addresses of this machine.</summary>
internal static class LocalAddresses
{
    /// <summary>
    /// Returns the first listen address that other machines can reach, preferring IPv4. Falls back to a loopback
    /// address.
    /// </summary>
    /// <param name="bind">The value of the bind option.</param>
    /// <exception cref="IOException">
    /// The network interfaces cannot be listed, for example because a service sandbox denies AF_NETLINK.
    /// </exception>
    public static string FirstReachable(IReadOnlyList<string> bind)
    {
        IPAddress[] addresses =
        [
            .. NetworkInterfaces()
                .Where(adapter => adapter.OperationalStatus == OperationalStatus.Up)
                .Where(adapter => adapter.NetworkInterfaceType != NetworkInterfaceType.Loopback)
                .SelectMany(adapter => adapter.GetIPProperties().UnicastAddresses)
                .Select(address => address.Address)
                .Where(address => IsListenedOn(address, bind)),
        ];
        IPAddress? best = Array.Find(addresses, address => address.AddressFamily == AddressFamily.InterNetwork)
            ?? Array.Find(addresses, address => !address.IsIPv6LinkLocal);
        if (best is not null)
            return best.ToString();

        // No adapter matches. Take the first bind address that is neither a wildcard nor optional (a leading "-").
        return bind.FirstOrDefault(text => !text.Contains('*', StringComparison.Ordinal) && !text.StartsWith('-'))
            ?? $"{IPAddress.Loopback}";
    }

    /// <summary>Whether the host is a loopback address or localhost.</summary>
    public static bool IsLoopback(string host) =>
        IPAddress.TryParse(host, out IPAddress? address) ? IPAddress.IsLoopback(address) : host == "localhost";

    /// <summary>Whether the bind option names this address, or all addresses of its family.</summary>
    public static bool IsListenedOn(IPAddress address, IEnumerable<string> bind) =>
        bind.Any(text => text.TrimStart('-') switch
    {
        "*" => address.AddressFamily == AddressFamily.InterNetwork,
        "::*" => address.AddressFamily == AddressFamily.InterNetworkV6,
        string host => IPAddress.TryParse(host, out IPAddress? bound) && Covers(bound, address),
    });

    private static bool Covers(IPAddress bound, IPAddress address)
    {
        bool isWildcard = bound.Equals(IPAddress.Any) || bound.Equals(IPAddress.IPv6Any);
        return bound.Equals(address) || (isWildcard && bound.AddressFamily == address.AddressFamily);
    }

    private static NetworkInterface[] NetworkInterfaces()
    {
        try
        {
            return NetworkInterface.GetAllNetworkInterfaces();
        }
        catch (NetworkInformationException e)
        {
            const string advice = "set raft.addr to the address at which others reach this node";
            throw new IOException($"this machine's addresses cannot be read ({e.Message}): {advice}", e);
        }
    }
}
