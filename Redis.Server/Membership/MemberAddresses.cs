using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Keeps the addresses of the members up to date. A member with a new address tells it when it connects; the leader
/// checks whether the member answers there, and changes the configuration.
/// </summary>
internal sealed class MemberAddresses(
    Consensus consensus, PeerMesh mesh, NodeIdentity self, NodeClient nodeClient, ServerOptions options, ILogger logger)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromSeconds(10);

    private long _nextLook;
    private string _failure = "";

    /// <summary>Says at the start that this node is not where the others know it.</summary>
    public void Announce(ClusterConfiguration configuration)
    {
        if (configuration.Members.Count > 1 && configuration.Find(self.NodeId) is { } own
            && Elsewhere(own, mesh.OwnAddress) is { } moved)
        {
            logger.LogWarning(
                "This node has moved from {Former} to {Present} and tells the other members. If they have new "
                + "addresses, too, they find each other through raft.bootstrap, or host names in raft.addr",
                own.Address,
                moved.Address);
        }
    }

    /// <summary>Called by the clock: looks for a member whose address differs from the configuration.</summary>
    public void Look()
    {
        long now = Platform.TickCount;
        if (now < Interlocked.Read(ref _nextLook))
            return;

        Interlocked.Exchange(ref _nextLook, now + (long)Interval.TotalMilliseconds);
        if (consensus.Read((server, _) => Moved(server), null) is { } moved)
        {
            Interlocked.Exchange(ref _nextLook, long.MaxValue);
            _ = NoteAsync(moved);
        }
    }

    /// <summary>Null when the process that drew this number is at an address; otherwise what is wrong.</summary>
    public async Task<string?> FindStrangerAsync(string address, string instance)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ConnectionTimeout);
        try
        {
            RespReply answer = await nodeClient.AskAsync(
                address, ["RAFT.NODE", "INSTANCE"], limit.Token).ConfigureAwait(false);
            return answer.Text == instance || IsReserved(answer) ? null
                : LoginRefusal.Is(answer.Text) ? $"address {address} refuses the leader: {LoginRefusal.Explain(answer.Text)}"
                : answer.IsError ? Wrong(address, $"is where this node is refused ({answer.Text})")
                : Wrong(address, "leads to another node");
        }
        catch (IOException exception)
        {
            return Wrong(address, $"cannot be reached from here ({exception.Message})");
        }
    }

    /// <summary>
    /// Whether an address that was registered for a member is that of a joining node, perhaps under another name.
    /// </summary>
    /// <param name="registered">From the configuration.</param>
    /// <param name="address">What the joining node calls itself.</param>
    /// <param name="instance">The random number of its process.</param>
    public async Task<bool> LeadsToAsync(string registered, string address, string instance)
    {
        if (HostPort.AreSame(registered, address))
            return true;

        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ConnectionTimeout);
        try
        {
            RespReply answer = await nodeClient.AskAsync(
                registered, ["RAFT.NODE", "INSTANCE"], limit.Token).ConfigureAwait(false);
            return IsReserved(answer)
                ? (await HostNames.ResolveAsync(registered, limit.Token).ConfigureAwait(false))
                    .Intersect(await HostNames.ResolveAsync(address, limit.Token).ConfigureAwait(false)).Any()
                : answer.Text == instance;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return false;
        }
    }

    /// <summary>Null when a member is at an address; otherwise what is wrong.</summary>
    public async Task<string?> FindMemberAsync(int nodeId, string address)
    {
        if (nodeId == self.NodeId)
        {
            return mesh.OwnAddress is { } own && HostPort.AreSame(address, own)
                ? null // the member has checked the address, which another node cannot always do
                : await FindStrangerAsync(address, self.Instance).ConfigureAwait(false);
        }

        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ConnectionTimeout);
        try
        {
            await nodeClient.MeetAsync(self.ForPeers, nodeId, address, limit.Token).ConfigureAwait(false);
            return null;
        }
        catch (IOException exception)
        {
            return $"address {address} does not lead to node {nodeId}: {exception.Message}";
        }
    }

    /// <summary>Whom nodes log in as may lack RAFT.NODE on a node that only joins; but a node it is.</summary>
    private static bool IsReserved(RespReply answer) =>
        answer.IsError && answer.ToString().StartsWith("NOPERM", StringComparison.Ordinal);

    private static string Wrong(string address, string what) =>
        $"address {address} {what}: set raft.addr to where the other nodes reach this one";

    /// <summary>A member that says another address than the configuration, and that this node can see to.</summary>
    private Raft.Core.Member? Moved(RaftServer server)
    {
        IReadOnlyList<Raft.Core.Member> members = server.Configuration.Members;
        bool leads = server.Role == RaftRole.Leader;
        if (leads && members.Count == 1)
            return Elsewhere(members[0], mesh.OwnAddress); // there is no other node that could check it

        foreach (Raft.Core.Member member in members)
        {
            bool isToSee = leads || member.Id == server.Leader;
            if (isToSee && Elsewhere(member, mesh.AnnouncedBy(member.Id)) is { } moved)
                return moved;
        }

        return null;
    }

    private static Raft.Core.Member? Elsewhere(Raft.Core.Member member, string? address) =>
        address is null || HostPort.AreSame(member.Address, address) ? null : member with { Address = address };

    private async Task NoteAsync(Raft.Core.Member moved)
    {
        string failure;
        try
        {
            failure = await FindMemberAsync(moved.Id, moved.Address).ConfigureAwait(false)
                ?? await ChangeAsync(moved).ConfigureAwait(false)
                ?? "";
        }
        catch (Exception exception)
        {
            failure = exception.Message; // after any failure it has to be tried again
        }

        if (failure.Length > 0 && failure != _failure)
        {
            logger.LogWarning(
                "The address of node {NodeId} could not be changed to {Address}: {Reason}", moved.Id, moved.Address, failure);
        }

        _failure = failure;
        TimeSpan pause = failure.Length > 0 ? PauseAfterFailure : Interval;
        Interlocked.Exchange(ref _nextLook, Platform.TickCount + (long)pause.TotalMilliseconds);
    }

    /// <summary>Null when it is done or under way.</summary>
    private async Task<string?> ChangeAsync(Raft.Core.Member moved)
    {
        if (consensus.State.Role == RaftRole.Leader)
        {
            ProposeResult result = consensus.Propose(
                (RaftServer server, out EntryId id) => server.MoveMember(moved.Id, moved.Address, out id),
                fate =>
                {
                    if (fate == ProposalFate.Committed)
                        logger.LogInformation("Node {NodeId} is at {Address} now", moved.Id, moved.Address);
                });
            return result is ProposeResult.InvalidChange ? "it is no longer a member" : null;
        }

        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.ProxyResponseTimeout);
        string id = moved.Id.ToString(CultureInfo.InvariantCulture);
        try
        {
            RespReply reply = await nodeClient.AskAsync(
                moved.Address, ["RAFT.NODE", "MOVE", id, moved.Address], limit.Token).ConfigureAwait(false);
            return reply.IsError && !IsPassing(reply) ? reply.Text : null;
        }
        catch (IOException exception)
        {
            return exception.Message;
        }
    }

    /// <summary>Another change is under way, or another node leads by now.</summary>
    private static bool IsPassing(RespReply reply) =>
        reply.IsOfNonLeader || reply.IsInDoubt || reply.Text.Contains("already in progress", StringComparison.Ordinal);
}
