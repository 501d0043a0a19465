using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// With raft.follower-proxy, passes an operator's command that only the leader runs, such as RAFT.NODE REMOVE, on to
/// the leader. It is sent with this node's login, after the client's own permissions have been checked here.
/// </summary>
internal sealed class LeaderRelay(IGroupView group, NodeClient nodeClient, RaftSection options)
{
    // The leader's own deadlines end first, also for a change of the members in several steps.
    private const int Timeouts = 6;

    /// <summary>The address of the leader if the reply redirects to it, and this node forwards; else null.</summary>
    public string? LeaderIn(ReadOnlySpan<byte> reply) =>
        Refusal.Parse(reply)?.Is(Refusal.Moved) == true && group.ForwardsRequests
            ? group.Members.Leader?.Address : null;

    /// <summary>Returns the leader's reply.</summary>
    /// <param name="leader">Its address.</param>
    /// <param name="request">The command.</param>
    /// <param name="redirection">The reply if this node's login may not run the command, which the client may.</param>
    public async Task<byte[]> CallAsync(string leader, byte[] request, byte[] redirection)
    {
        await Platform.Yield(); // dialing must not hold up the apply thread
        using CancellationTokenSource timeout = Platform.NewTimeout(Timeouts * options.ProxyResponseTimeout);
        RespClient? connection = null;
        try
        {
            connection = await nodeClient.ConnectAsync(leader, login: null, timeout.Token).ConfigureAwait(false);
            byte[] reply = await connection.CallForBytesAsync(request, timeout.Token).ConfigureAwait(false);
            return reply.AsSpan().StartsWith("-NOPERM "u8) ? redirection : reply;
        }
        catch (IOException)
        {
            return connection is null ? Refusal.NotRelayed.Reply : Refusal.InDoubt.Reply;
        }
        finally
        {
            connection?.Dispose();
        }
    }
}
