using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend;

/// <summary>
/// Logs the refusal of nodes, and of connections that may come from nodes: at most one line a minute for each of them.
/// Any thread.
/// </summary>
internal sealed class PeerRefusals(ServerOptions options, Func<long> ticks, ILogger logger)
{
    private const int MostRemembered = 1024;
    private const int Silence = 60_000;

    private readonly ConcurrentDictionary<string, long> _said = new();

    /// <summary>A handshake between nodes was refused.</summary>
    /// <param name="address">host:port it came from.</param>
    /// <param name="reason">What it was told.</param>
    /// <param name="node">Its own address, where it has proved that it is a node.</param>
    public void Note(string address, string reason, string? node = null)
    {
        if (IsNews(node ?? HostOf(address)))
            logger.LogWarning("Refused a connection from another node at {Address}: {Reason}", address, reason);
    }

    /// <summary>
    /// A login failed. Logged only for the user as which nodes log in: it may have been a node that wanted to join.
    /// </summary>
    public void NoteLogin(string address, string user)
    {
        if (options.NodeLogin is { } login && user == AclText.OfOption(login.User) && IsNews(HostOf(address)))
        {
            logger.LogWarning(
                "Refused a login as '{User}' from {Address}: wrong password. Nodes log in as this user, too: if it was one, set the same raft.cluster-password on all of them",
                user,
                address);
        }
    }

    /// <summary>A client or node showed no certificate, or an invalid one.</summary>
    public void NoteCertificate(string address, string reason)
    {
        if (IsNews(HostOf(address)))
            logger.LogWarning("Refused a TLS connection from {Address}: {Reason}", address, reason);
    }

    private static string HostOf(string address) => address[..Math.Max(0, address.LastIndexOf(':'))];

    private bool IsNews(string peer)
    {
        long now = ticks();
        if (_said.Count >= MostRemembered)
        {
            foreach ((string known, long at) in _said)
            {
                if (now - at >= Silence)
                    _said.TryRemove(known, out _);
            }
        }

        return _said.TryGetValue(peer, out long saidAt)
            ? now - saidAt >= Silence && _said.TryUpdate(peer, now, saidAt)
            : _said.Count < MostRemembered && _said.TryAdd(peer, now);
    }
}
