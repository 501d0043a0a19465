using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>How a call of a <see cref="ClusterClient"/> has ended.</summary>
/// <param name="Reply">The reply to its last request; null if every attempt was refused or lost.</param>
/// <param name="HadDoubt">Whether the outcome of any attempt is unknown.</param>
internal readonly record struct CallResult(Reply? Reply, bool HadDoubt);

/// <summary>A client of several simulated groups. Each attempt has a new connection, and no time passes here.</summary>
internal sealed class ClusterClient(SimulatedCluster cluster, Random random)
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(6);

    private const int Attempts = 8;

    // The node that has last answered for each slot.
    private readonly Dictionary<int, SimulatedNode> _answered = [];

    /// <summary>Sends requests on a new connection. The callback gets all their replies, or none.</summary>
    public void Send(SimulatedNode node, Request[] requests, Action<List<Reply>> onDone)
    {
        SimulatedClient client = node.Connect();
        List<Reply> replies = [];
        bool isDone = false;
        client.Ended = Finish;
        client.Received = reply =>
        {
            replies.Add(reply);
            if (replies.Count == requests.Length)
                Finish();
        };
        client.Send(requests);
        cluster.Scheduler.After(client.IsClosed ? TimeSpan.Zero : Timeout, null, Finish);

        void Finish()
        {
            if (isDone)
                return;

            isDone = true;
            client.Dispose();
            onDone(replies.Count == requests.Length ? replies : []);
        }
    }

    /// <summary>Sends a command or a transaction, follows redirects, and retries refusals.</summary>
    /// <param name="slot">Most calls begin at the node that has last answered for it, and the rest at any.</param>
    /// <param name="requests">The command, or all from MULTI to EXEC.</param>
    /// <param name="isIdempotent">Whether it is also retried after an unknown outcome.</param>
    /// <param name="onDone">Gets the result.</param>
    public void Call(int slot, Request[] requests, bool isIdempotent, Action<CallResult> onDone)
    {
        (int attempts, bool hadDoubt) = (0, false);
        Attempt(random.Next(5) > 0 ? _answered.GetValueOrDefault(slot) : null, isAsking: false);

        void Attempt(SimulatedNode? named, bool isAsking)
        {
            SimulatedNode node = named ?? cluster.Nodes[random.Next(cluster.Nodes.Count)];
            bool wasUp = node.IsUp;
            Send(node, isAsking ? [new("ASKING"), .. requests] : requests, replies =>
            {
                // After a refused MULTI the commands run one by one, without their token.
                bool isBroken = requests.Length > 1 && replies.Count > 0 && replies[^requests.Length].Kind == '-';
                bool isUnknown = replies.Count == 0 ? wasUp : isBroken || Replies.IsUnknown(replies[^1].Raw);
                bool isAnswered = replies is [.., var last] && !isUnknown && !IsRefusal(last);
                hadDoubt |= isUnknown;
                if (isAnswered)
                    _answered[slot] = node;

                if (isAnswered)
                    onDone(new CallResult(replies[^1], hadDoubt));
                else if (++attempts == Attempts || isBroken || (isUnknown && !isIdempotent))
                    onDone(new CallResult(null, hadDoubt));
                else if (replies is [.., { Kind: '-' } error] && RedirectOf(error) is { } redirect)
                    Attempt(redirect.Node, redirect.IsAsk);
                else
                    cluster.Scheduler.After(TimeSpan.FromMilliseconds(10 << attempts), null, Retry);
            });
        }

        void Retry() => Attempt(null, isAsking: false);
    }

    /// <summary>The node that a MOVED or ASK names; null for another error.</summary>
    public (SimulatedNode Node, bool IsAsk)? RedirectOf(Reply error) =>
        error.AsString.Split(' ') is [("MOVED" or "ASK") and var code, _, var address]
            ? (cluster.Nodes.First(node => SimulatedShard.AddressOf(node) == address), code == "ASK") : null;

    /// <summary>No call has keys of two slots, or the token of another request.</summary>
    private bool IsRefusal(Reply reply) => reply.Kind == '-'
        && (RedirectOf(reply) is not null || reply.AsString == ShardState.UnfinishedMoveError
            || (Replies.IsRefusal(reply.Raw) && !reply.AsString.StartsWith("CROSSSLOT", StringComparison.Ordinal)
                && !reply.AsString.StartsWith("ERR the token", StringComparison.Ordinal)));
}
