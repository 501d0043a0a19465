using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Peers;

/// <summary>
/// Logs refused connections that may have come from other nodes of the cluster. Nodes retry constantly, so each peer is
/// logged at most once a minute; <c>ticks</c> is a monotonic clock in milliseconds. Thread-safe.
/// </summary>
internal sealed class PeerRefusalLog(ServerOptions options, Func<long> ticks, ILogger logger)
{
    private const int MaxTrackedPeers = 1024;
    private const int IntervalMilliseconds = 60_000;

    private readonly ConcurrentDictionary<string, long> _loggedAt = new();

    /// <summary>Logs a refused peer handshake.</summary>
    public void LogHandshake(string address, string reason, string? node = null)
    {
        if (ShouldLog(node ?? HostOf(address)))
            logger.LogWarning("Refused a connection from another node at {Address}: {Reason}", address, reason);
    }

    /// <summary>
    /// Logs a failed login if it was for the user that nodes log in as (raft.cluster-user), because it may come from a
    /// joining node with a wrong password.
    /// </summary>
    public void LogLogin(string address, string user)
    {
        if (options.PeerCredentials is { } login && user == AclText.FromOption(login.User)
            && ShouldLog(HostOf(address)))
        {
            logger.LogWarning(
                "Refused a login as '{User}' from {Address}: wrong password. Nodes log in as this user, too: if it was one, set the same raft.cluster-password on all of them",
                user,
                address);
        }
    }

    /// <summary>Logs a TLS handshake with a missing or invalid certificate.</summary>
    public void LogCertificate(string address, string reason)
    {
        if (ShouldLog(HostOf(address)))
            logger.LogWarning("Refused a TLS connection from {Address}: {Reason}", address, reason);
    }

    /// <summary>Logs an HTTP request, with which a web page may try to send commands.</summary>
    public void LogHttpRequest(string address)
    {
        if (ShouldLog("any browser"))
        {
            logger.LogWarning(
                "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. "
                + "This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis instance. Connection from {Address} aborted.",
                address);
        }
    }

    private static string HostOf(string address) => address[..Math.Max(0, address.LastIndexOf(':'))];

    private bool ShouldLog(string peer)
    {
        long now = ticks();
        if (_loggedAt.Count >= MaxTrackedPeers)
        {
            foreach ((string known, long at) in _loggedAt)
            {
                if (now - at >= IntervalMilliseconds)
                    _loggedAt.TryRemove(known, out _);
            }
        }

        if (_loggedAt.TryGetValue(peer, out long loggedAt))
            return now - loggedAt >= IntervalMilliseconds && _loggedAt.TryUpdate(peer, now, loggedAt);
        return _loggedAt.Count < MaxTrackedPeers && _loggedAt.TryAdd(peer, now);
    }
}
