using System.Collections.Immutable;
using System.Globalization;
using Raft.Core;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Knows the members' replica-announce-ip and replica-announce-port. A Sentinel learns all members from one of them,
/// so a node asks the others while a Sentinel monitors it. It remembers those that stop answering. Thread-safe.
/// </summary>
internal sealed class AnnouncedMembers(IGroupView group, NodeClient nodes, ReplicationOptions options)
{
    /// <summary>The subcommand of RAFT.NODE that <see cref="Reply"/> answers.</summary>
    public const string Subcommand = "announced";

    // In milliseconds. A Sentinel asks every ten seconds, and every second during a failover.
    private const long MaxAge = 5000;

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(2);

    private ImmutableDictionary<int, (string Host, int Port)> _byNode = ImmutableDictionary<int, (string, int)>.Empty;
    private long _askedAt = long.MinValue / 2;

    /// <inheritdoc cref="IExternalReplication.AnnouncedFormOf"/>
    public string? FormOf(int node, string address)
    {
        if (node == group.Self.NodeId)
            return AnnouncedAddress.Of(address, options.AnnouncedHost, options.AnnouncedPort);
        if (_byNode.TryGetValue(node, out (string Host, int Port) announced))
            return AnnouncedAddress.Of(address, announced.Host, announced.Port);

        // A Sentinel would never forget a wrong address, and the others are probably behind NAT if this node is.
        return options is { AnnouncedHost: "", AnnouncedPort: 0 } ? address : null;
    }

    /// <summary>Whether a host:port is that of a member, in any form.</summary>
    public bool IsAddressOf(Member member, string address) => group.IsAddressOf(member, address)
        || (FormOf(member.Id, group.NumericAddressOf(member)) is { } form && HostPort.AreSame(form, address));

    /// <summary>Asks the other members in the background, unless that was done recently. Apply thread only.</summary>
    public void Refresh()
    {
        if (Platform.TickCount - _askedAt < MaxAge)
            return;

        _askedAt = Platform.TickCount;
        GroupMembers members = group.Members;
        ImmutableInterlocked.Update(ref _byNode,
            known => known.RemoveRange(known.Keys.Except(members.LeaderFirst.Select(member => member.Id))));
        foreach (Member member in members.LeaderFirst.Where(one => one.Id != members.Self && group.IsConnected(one.Id)))
            _ = AskAsync(member);
    }

    public LocalResult Reply(RespWriter reply)
    {
        reply.ArrayHeader(2);
        reply.BulkString(options.AnnouncedHost);
        reply.BulkInteger(options.AnnouncedPort);
        return LocalResult.Replied;
    }

    private async Task AskAsync(Member member)
    {
        using CancellationTokenSource timeout = Platform.NewTimeout(RequestTimeout);
        try
        {
            RespReply reply =
                await nodes.CallAsync(member.Address, ["RAFT.NODE", Subcommand], timeout.Token).ConfigureAwait(false);

            // An earlier release refuses the request, and announces nothing.
            if (reply.Items is [var host, var text]
                && int.TryParse(text.Text, CultureInfo.InvariantCulture, out int port))
            {
                ImmutableInterlocked.Update(ref _byNode, known => known.SetItem(member.Id, (host.Text, port)));
            }
            else
            {
                ImmutableInterlocked.TryAdd(ref _byNode, member.Id, ("", 0));
            }
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            // A later INFO of a Sentinel repeats the request.
        }
    }
}
