using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Raft.Storage.Links;

namespace Raft.Storage.Membership;

/// <summary>DNS lookups for addresses of the form host:port.</summary>
internal static class HostNames
{
    /// <summary>
    /// Returns every ip:port that an address resolves to, in a stable order; none if the name is unknown.
    /// </summary>
    public static async Task<IReadOnlyList<string>> ResolveAsync(string address, CancellationToken cancellation)
    {
        (string host, int port) = HostPort.Parse(address);
        try
        {
            IPAddress[] found = IPAddress.TryParse(host, out IPAddress? literal)
                ? [literal] : await NameCache.Shared.LookUpAsync(host).WaitAsync(cancellation).ConfigureAwait(false);
            return [.. found.Select(one => Format(one, port)).Distinct().Order(StringComparer.Ordinal)];
        }
        catch (Exception exception) when (exception is SocketException or ArgumentException)
        {
            return [];
        }
    }

    /// <summary>Whether a connection failed because of its host name, rather than the machine or the port.</summary>
    public static bool IsLookupFailure(IOException exception) =>
        exception.InnerException is SocketException { SocketErrorCode: var code }
        && code is SocketError.HostNotFound or SocketError.NoData or SocketError.TryAgain or SocketError.NoRecovery;

    private static string Format(IPAddress ip, int port)
    {
        string host = ip.AddressFamily == AddressFamily.InterNetworkV6 ? $"[{ip}]" : $"{ip}";
        return string.Create(CultureInfo.InvariantCulture, $"{host}:{port}");
    }
}
