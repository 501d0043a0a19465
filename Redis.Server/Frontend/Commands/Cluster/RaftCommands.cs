using System.Text;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Membership;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.RaftCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>RAFT.CLUSTER, RAFT.TRANSFER_LEADER and RAFT.TIMEOUT_NOW, as in RedisRaft.</summary>
internal sealed class RaftCommands(ServerOptions options, IGroupView group, INodeControl control, NodeStatus nodeStatus,
    ClusterMembership membership)
{
    /// <summary>The flags of the commands that run or repair the cluster.</summary>
    public const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti |
        CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier;
    private const int ClusterIdLength = 32;
    private const string JoinFailure = "failed to connect to cluster for join operation, please check logs";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        // RedisRaft's "RAFT <command>" prefix. It needs no handler, because it is stripped before a request runs.
        new(UnwrappedRequest.RaftPrefix, -2, CommandFlags.None, AclCategories.None, handler: null),
        new Local("raft.cluster", -2, Flags, AclCategories.None, self => self.Cluster),
        new Local("raft.transfer_leader", -1, Flags, AclCategories.None, self => self.TransferLeader),
        new Local("raft.timeout_now", 1, Flags, AclCategories.None, self => self.TimeoutNow),
    ];

    private LocalResult Cluster(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.CLUSTER", args, reply))
            return LocalResult.Replied;

        if (args.Is(1, "init"u8))
            return Init(client, args, reply);

        if (!args.Is(1, "join"u8))
            return reply.Fail("ERR RAFT.CLUSTER supports INIT / JOIN only"u8);

        if (args.Count < 3)
            return reply.Fail("ERR wrong number of arguments for 'raft.cluster' command"u8);

        List<string> addresses = [];
        for (int i = 2; i < args.Count; i++)
        {
            string address = Encoding.Latin1.GetString(args[i]);
            if (!HostPort.TryParse(address, out _, out _))
                return reply.Fail("ERR invalid node address"u8);

            addresses.Add(address);
        }

        if (!CanEnterCluster(reply))
            return LocalResult.Replied;

        _ = JoinAsync(client, addresses);
        return LocalResult.Deferred;
    }

    private LocalResult Init(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        string? id = args.Count > 2 ? Encoding.Latin1.GetString(args[2]) : null;
        if (args.Count > 3)
        {
            reply.Error("ERR wrong number of arguments for 'raft.cluster' command"u8);
        }
        else if (id is not null && id.Length != ClusterIdLength)
        {
            reply.Error("ERR cluster id must be 32 characters"u8);
        }
        else if (id is not null && !ConfigTokenizer.IsSingleWord(id))
        {
            reply.Error("ERR cluster id must have no spaces or control characters"u8);
        }
        else if (CanEnterCluster(reply))
        {
            _ = InitAsync(client, id);
            return LocalResult.Deferred;
        }

        return LocalResult.Replied;
    }

    private async Task InitAsync(ClientConnection client, string? clusterId)
    {
        try
        {
            string id = await membership.BootstrapAsync(clusterId).ConfigureAwait(false);
            client.Complete(reply => reply.SimpleString(Encoding.Latin1.GetBytes("OK " + id)));
        }
        catch (Exception exception) when (exception is StorageException or IOException or UnauthorizedAccessException)
        {
            client.Complete(reply => reply.Error($"ERR {exception.Message}"));
        }
    }

    /// <summary>
    /// Whether this node belongs to no cluster and knows its own address. If not, writes the error.
    /// </summary>
    private bool CanEnterCluster(RespWriter reply)
    {
        if (nodeStatus.State == NodeState.Uninitialized)
        {
            try
            {
                // The getter throws if the address cannot be determined.
                return options.AdvertisedAddress.Length > 0;
            }
            catch (IOException exception)
            {
                reply.Error($"ERR {exception.Message}");
                return false;
            }
        }

        if (nodeStatus.State == NodeState.Joining)
            reply.Raw(Refusal.Joining.Reply);
        else
            reply.Error("ERR Already cluster member"u8);

        return false;
    }

    /// <summary>
    /// Tries to join for as long as the client stays connected. If the client disconnects, the node accepts INIT again.
    /// </summary>
    private async Task JoinAsync(ClientConnection client, List<string> addresses)
    {
        using CancellationTokenSource disconnected = new();
        Task<string?> joining = membership.JoinAsync(addresses, disconnected.Token);
        while (await Task.WhenAny(joining, Platform.Delay(PollInterval)).ConfigureAwait(false) != joining)
        {
            if (client.Lifecycle.HasInputEnded)
            {
                disconnected.Cancel();
                break;
            }
        }

        string? failure = await joining.ConfigureAwait(false);
        client.Complete(reply =>
        {
            if (failure is null)
                reply.Ok();
            else
                reply.Error($"ERR {JoinFailure}: {failure}{AdviceFor(failure)}");
        });
    }

    /// <summary>
    /// Advice for a join that failed because the node id was used before. A node that lost its disk has forgotten its
    /// votes, so it must not get its id back.
    /// </summary>
    private static string AdviceFor(string failure) => failure.Contains(JoinAttempt.IdUsed, StringComparison.Ordinal)
        ? ". A node that was removed or lost its data joins under a new id: CONFIG SET raft.id 0 and JOIN again for "
            + "the next free one; then RAFT.NODE REMOVE the old id"
        : "";

    private LocalResult TransferLeader(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // 0 lets the leader choose the most up-to-date voter.
        long target = 0;
        if (args.Count > 2)
            return reply.Fail("ERR wrong number of arguments for 'raft.transfer_leader' command"u8);

        if (args.Count == 2 && (!Numbers.TryParseInteger(args[1], out target) || target is <= 0 or > int.MaxValue))
            return reply.Fail("ERR invalid node id"u8);

        if (group.RefusalFor(Need.Member) is { } notRunning)
            return reply.Refuse(notRunning);

        return client.ReplyWhenDone(membership.TransferLeadershipAsync((int)target));
    }

    private void TimeoutNow(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (group.RefusalFor(Need.Member) is { } notRunning)
        {
            reply.Raw(notRunning);
            return;
        }

        control.Campaign();
        reply.Ok();
    }
}
