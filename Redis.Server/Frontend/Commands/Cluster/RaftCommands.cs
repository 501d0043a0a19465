using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>RAFT.CLUSTER, RAFT.TRANSFER_LEADER and RAFT.TIMEOUT_NOW, as in RedisRaft.</summary>
/// <remarks>
/// A handler returns true if it has written its reply, and false if an asynchronous task will send the reply later.
/// </remarks>
internal static class RaftCommands
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti |
        CommandFlags.Loading | CommandFlags.Stale;
    private const int ClusterIdLength = 32;
    private const string JoinFailure = "failed to connect to cluster for join operation, please check logs";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        // RedisRaft's "RAFT <command>" prefix. It needs no handler, because it is stripped before a request runs.
        new(Gate.RaftPrefix, -2, CommandFlags.None, AclCategories.None, handler: null),
        new LocalCommand("raft.cluster", -2, Flags, AclCategories.None, Cluster),
        new LocalCommand("raft.transfer_leader", -1, Flags, AclCategories.None, TransferLeader),
        new LocalCommand("raft.timeout_now", 1, Flags, AclCategories.None, TimeoutNow),
    ];

    private static bool Cluster(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (RaftHelp.TryWrite("RAFT.CLUSTER", args, reply))
            return true;

        if (args.Is(1, "init"u8))
            return Init(client, args, reply);

        if (!args.Is(1, "join"u8))
        {
            reply.Error("ERR RAFT.CLUSTER supports INIT / JOIN only"u8);
            return true;
        }

        if (args.Count < 3)
        {
            reply.Error("ERR wrong number of arguments for 'raft.cluster' command"u8);
            return true;
        }

        List<string> addresses = [];
        for (int i = 2; i < args.Count; i++)
        {
            string address = Encoding.Latin1.GetString(args[i]);
            if (!HostPort.TryParse(address, out _, out _))
            {
                reply.Error("ERR invalid node address"u8);
                return true;
            }

            addresses.Add(address);
        }

        if (!CanEnterCluster(client.Services, reply))
            return true;

        _ = JoinAsync(client, addresses);
        return false;
    }

    private static bool Init(ClientConnection client, CommandArgs args, RespWriter reply)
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
        else if (CanEnterCluster(client.Services, reply))
        {
            _ = InitAsync(client, id);
            return false;
        }

        return true;
    }

    private static async Task InitAsync(ClientConnection client, string? clusterId)
    {
        IServerHost host = client.Services.Host;
        try
        {
            string id = await client.Services.Membership.BootstrapAsync(clusterId).ConfigureAwait(false);
            host.ApplyLoop.Complete(client.Requests,
                reply => reply.SimpleString(Encoding.Latin1.GetBytes("OK " + id)));
        }
        catch (StorageException exception)
        {
            host.ApplyLoop.Complete(client.Requests, reply => reply.Error($"ERR {exception.Message}"));
        }
    }

    /// <summary>
    /// Whether this node belongs to no cluster and knows its own address. If not, writes the error.
    /// </summary>
    private static bool CanEnterCluster(ClientServices services, RespWriter reply)
    {
        IServerHost host = services.Host;
        if (host.Admission.State == NodeState.Uninitialized)
        {
            try
            {
                // The getter throws if the address cannot be determined.
                return services.Options.AdvertisedAddress.Length > 0;
            }
            catch (IOException exception)
            {
                reply.Error($"ERR {exception.Message}");
                return false;
            }
        }

        if (host.Admission.State == NodeState.Joining)
            reply.Raw(host.Admission.Refusal(null)!);
        else
            reply.Error("ERR Already cluster member"u8);

        return false;
    }

    /// <summary>
    /// Tries to join for as long as the client stays connected. If the client disconnects, the node accepts INIT again.
    /// </summary>
    private static async Task JoinAsync(ClientConnection client, List<string> addresses)
    {
        using CancellationTokenSource disconnected = new();
        Task<string?> joining = client.Services.Membership.JoinAsync(addresses, disconnected.Token);
        while (await Task.WhenAny(joining, Platform.Delay(PollInterval)).ConfigureAwait(false) != joining)
        {
            if (client.Requests.HasInputEnded)
            {
                await disconnected.CancelAsync().ConfigureAwait(false);
                break;
            }
        }

        string? failure = await joining.ConfigureAwait(false);
        client.Services.Host.ApplyLoop.Complete(client.Requests, reply =>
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
    private static string AdviceFor(string failure) => failure.Contains("already been used", StringComparison.Ordinal)
        ? ". A node that was removed or lost its data joins under a new id: CONFIG SET raft.id 0 and JOIN again for "
            + "the next free one; then RAFT.NODE REMOVE the old id"
        : "";

    private static bool TransferLeader(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IServerHost host = client.Services.Host;

        // 0 lets the leader choose the most up-to-date voter.
        long target = 0;
        if (args.Count > 2)
        {
            reply.Error("ERR wrong number of arguments for 'raft.transfer_leader' command"u8);
            return true;
        }

        if (args.Count == 2 && (!Numbers.TryParseInteger(args[1], out target) || target is <= 0 or > int.MaxValue))
        {
            reply.Error("ERR invalid node id"u8);
            return true;
        }

        if (!host.Consensus.IsStarted)
        {
            reply.Raw(host.Admission.Refusal(null)!);
            return true;
        }

        _ = TransferAsync(client, (int)target);
        return false;
    }

    private static async Task TransferAsync(ClientConnection client, int target)
    {
        IServerHost host = client.Services.Host;
        string? failure = await client.Services.Membership.TransferLeadershipAsync(target).ConfigureAwait(false);
        host.ApplyLoop.Complete(client.Requests, reply =>
        {
            if (failure is null)
                reply.Ok();
            else
                reply.Error($"ERR {failure}");
        });
    }

    private static void TimeoutNow(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IServerHost host = client.Services.Host;
        if (!host.Consensus.IsStarted)
        {
            reply.Raw(host.Admission.Refusal(null)!);
            return;
        }

        host.Consensus.Step(server => server.Campaign());
        reply.Ok();
    }
}
